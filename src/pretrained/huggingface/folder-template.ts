import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import * as z from 'zod'
import { literal, statements } from '../../compute/data/chat/own-templates.ts'
import { isErrno, storageError } from '../../core/files/storage.ts'
import { invalidModel } from '../invalid-model.ts'
import { chatOf } from '../language-model.ts'
import { readFields } from '../read-fields.ts'
import { readText } from './read-json.ts'
import { fieldsIn, type TokenSettings } from './token-settings.ts'

// A model carries one template, to its peers and into its exports. What transformers does around a template is therefore written into it.

/** The subfolder of a model's folder that holds further chat templates, by name. */
export const NAMED_TEMPLATES = 'additional_chat_templates'

type Templates = Readonly<Record<string, string>>

const schema = z.object({
  chat_template: z
    .union(
      [
        z.string().transform((template): Templates => ({ default: template })),
        z
          .array(z.object({ name: z.string(), template: z.string() }))
          .transform((list): Templates => Object.fromEntries(list.map(({ name, template }) => [name, template]))),
        z.record(z.string(), z.string()),
      ],
      'expected a template or several with names',
    )
    .nullish(),
})

/** Reads the templates under the key `chat_template` of a JSON file, by name. */
export const templatesIn = async (path: string, file: string): Promise<Templates | undefined> =>
  readFields(schema, await fieldsIn(path, file)).chat_template ?? undefined

/** Reads a template's file. Git on Windows may check it out with CRLF, which Python reads as LF. */
export const readTemplate = async (path: string, file: string): Promise<string | undefined> =>
  (await readText(path, file))?.replaceAll('\r\n', '\n')

/**
 * Returns the chat template of a folder's tokenizer, or else of its processor, which models with a vision tower have.
 * @throws MurmurError `CHECKPOINT_INVALID`, `STORAGE_FAILED`
 */
export async function folderTemplate(path: string, named: TokenSettings['named']): Promise<string | undefined> {
  const own = (await templateFiles(path)) ?? (await templatesIn(path, 'tokenizer_config.json'))
  const templates =
    own ?? (await templatesIn(path, 'processor_config.json')) ?? (await templatesIn(path, 'chat_template.json'))
  const names = Object.keys(templates ?? {})
  if (names.length === 0) return undefined
  const { default: usual, tool_use: tools } = templates!
  if (usual === undefined) {
    const found = JSON.stringify(names).slice(0, 100)
    throw invalidModel(path, `expected a chat template named default, found ${found}: save one as chat_template.jinja`)
  }
  if (usual.trim() === '') return undefined // it would drop every message
  const jinja = tools === undefined ? usual : `{% if tools %}\n${branch(tools)}{% else %}\n${branch(usual)}{% endif %}`
  return tokenVariables(jinja, named) + (own || takesText(path, jinja) ? '' : AS_PARTS) + jinja
}

async function templateFiles(path: string): Promise<Templates | undefined> {
  const folder = join(path, NAMED_TEMPLATES)
  const listed = await readdir(folder).catch((error: unknown): string[] => {
    if (isErrno(error, 'ENOENT', 'ENOTDIR')) return []
    throw storageError('read', folder, error)
  })
  const files = listed
    .filter(file => file.endsWith('.jinja'))
    .map(file => [file.slice(0, -6), join(NAMED_TEMPLATES, file)])
  const found: [string, string][] = []
  for (const [name, file] of [['default', 'chat_template.jinja'], ...files]) {
    const template = await readTemplate(path, file!)
    if (template !== undefined) found.push([name!, template])
  }
  return found.length > 0 ? Object.fromEntries(found) : undefined
}

/**
 * Prepares a template to be a branch of an `if`. Jinja drops the last line break of a whole template, so that is
 * removed. It also drops the indentation in front of a tag, which the empty expression prevents.
 */
const branch = (template: string): string => `${template.replace(/\n$/, '')}{{ '' }}`

/**
 * Returns statements that define the named tokens that a template uses. transformers gives a template all of them,
 * while `jinjaChat` knows only `bos_token` and `eos_token`.
 */
function tokenVariables(jinja: string, named: TokenSettings['named']): string {
  const words = new Set(jinja.match(/\w+/g))
  const lines = Object.entries(named).flatMap(([name, token]) =>
    token && words.has(name) && !/^[be]os_token$|^\d/.test(name) ? `set ${name} = ${literal(token.content)}` : [],
  )
  // An exported template has these lines already.
  return statements(lines.filter(line => !jinja.includes(line)).sort())
}

/** Whether a template renders plain text content. A processor's may take only a list of typed items. */
function takesText(path: string, jinja: string): boolean {
  const chat = chatOf(path, jinja, { bos_token: '', eos_token: '' })
  const content = 'Is this text kept?'
  try {
    return chat([{ role: 'user', content }]).includes(content)
  } catch {
    return false // the template has tried to read the text as a list
  }
}

/** Statements that turn each message's text into a list with one item, for templates that take only lists. */
const AS_PARTS = statements([
  'set murmur_parts = namespace(messages=[])',
  'for message in messages',
  "if message['content'] is string and not message['tool_calls']",
  "set murmur_parts.messages = murmur_parts.messages + [{'role': message['role'], 'content': [{'type': 'text', 'text': message['content']}]}]",
  'else',
  'set murmur_parts.messages = murmur_parts.messages + [message]',
  'endif',
  'endfor',
  'set messages = murmur_parts.messages',
])
