import { existsSync } from 'node:fs'
import type { Command } from 'commander'
import { modelPath } from '../../tasks/models/fetch-models.ts'
import { PRETRAINED } from '../options/path-options.ts'
import type { CommandContext } from '../terminal/context.ts'
import { addCommand, type Runner } from './command.ts'

interface InspectOptions {
  tensors?: boolean
  directory?: string
}

export function addInspect(program: Command, run: Runner): void {
  addCommand(program, {
    name: 'inspect',
    summary: 'Show the contents of a run directory, checkpoint, model or invitation',
    description:
      'Reads the whole checkpoint or model, and fails if it is truncated or altered. Given an invitation, it shows the settings of the run and what this site would send, without joining.',
    examples: [
      ['murmur inspect runs/murmuration', "Show a run's specification, progress, exchanges and model"],
      ['murmur inspect runs/murmuration/checkpoints/checkpoint-0000000200.safetensors', 'Show one checkpoint'],
      ['murmur inspect runs/murmuration --tensors', 'List all tensors'],
      ["murmur inspect '/ip4/192.0.2.1/tcp/4001/p2p/12D3Koo...#5f0c...'", 'See what joining would mean'],
    ],
  })
    .argument('<path>', `Run directory, checkpoint, invitation, ${PRETRAINED}`)
    .option('--tensors', 'List every tensor')
    .option('-d, --directory <path>', "With an invitation: this site's run directory, to compare with what it accepted")
    .action(run(inspect))
}

async function inspect(context: CommandContext, options: InspectOptions, text: string): Promise<void> {
  const { output, signal } = context
  const { renderInspection, renderModel, renderPreview } = await import('../results/inspection-text.ts')
  const { isInvitation, parseInvitation } = await import('../../run/access/invitation.ts')
  if (isInvitation(text) && !existsSync(text)) {
    const { previewInvitation } = await import('../../tasks/inspect/preview-invitation.ts')
    const preview = await previewInvitation(parseInvitation(text), options.directory, signal)
    return output.result(preview, () => renderPreview(preview, parseInvitation(text)))
  }
  const path = await modelPath(context, text)
  const { inspectModel, inspectPath } = await import('../../tasks/inspect/inspection.ts')
  const model = await inspectModel(path)
  if (model) return output.result(model, () => renderModel(model, options.tensors ?? false))
  const inspection = await inspectPath(path, output, signal)
  output.result(inspection, () => renderInspection(inspection, options.tensors ?? false))
}
