/** A model on the Hugging Face Hub. */
export interface HubName {
  /** `owner/name`, or `datasets/owner/name` for a data set. */
  repository: string
  /** A branch, tag or commit. */
  revision: string
  /** The path of a GGUF file in the repository, or its quantization, such as `Q4_K_M`. */
  file?: string | undefined
}

const PREFIX = /^(hf:\/\/|(https:\/\/)?(huggingface|hf)\.co\/)/
const REPOSITORY = /^(\w[\w.-]{0,95}\/\w[\w.-]{0,95})(.*)$/

/** What may follow the repository: our own form, that of `hf://` paths, and that of a browser's address bar. */
const SUFFIXES = [
  /^\/(?:tree|blob|resolve)\/(?<revision>[\w.+-]+)(?:\/(?<file>[^:?]+\.gguf))?\/?(?:\?.*)?$/,
  /^(?:@(?<revision>refs\/pr\/\d+|[\w.+-]+))?\/(?<file>[^:]+\.gguf)$/,
  /^(?:@(?<revision>[\w./+-]+))?(?::(?<file>[^:]+))?\/?$/,
]

/** Whether a name says that it is on the Hub, so that it cannot be a path. */
export const hasHubPrefix = (text: string): boolean => PREFIX.test(text)

/** Parses `[hf://]owner/name[@revision][:file]`; undefined for anything else. */
export function parseHubName(text: string): HubName | undefined {
  const [, repository, suffix = ''] = REPOSITORY.exec(text.replace(PREFIX, '')) ?? []
  const groups = SUFFIXES.map(form => form.exec(suffix)?.groups).find(Boolean)
  if (!repository || !groups || /--|\.\./.test(repository)) return undefined
  const { revision = 'main', file } = groups
  return staysInside(revision) && (file === undefined || staysInside(file)) ? { repository, revision, file } : undefined
}

export function formatHubName({ repository, revision, file }: HubName): string {
  return `${repository}${revision === 'main' ? '' : `@${revision}`}${file === undefined ? '' : `:${file}`}`
}

/** A repository with its kind in front, as the API and the cache name it. */
export const withKind = (repository: string): string =>
  repository.split('/').length > 2 ? repository : `models/${repository}`

export const isCommit = (revision: string): boolean => /^[0-9a-f]{40}$/.test(revision)

/** Whether a revision or file name is safe as a path in the cache, which it must not lead out of. */
export function staysInside(path: string): boolean {
  return !/[\\:\p{Cc}]/u.test(path) && path.split('/').every(part => !['', '.', '..'].includes(part))
}
