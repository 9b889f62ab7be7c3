import type { Emphasis, SwarmPainting } from './paint-swarm.ts'
import { nodeScale } from './scales.ts'
import type { Node, Scene } from './scene.ts'
import { type Box, bounds } from './viewport.ts'

/** Most labels at a time: more could not be read. */
const MAX_LABELS = 72
/** All peers are named if their neighbours are at least this many pixels away. */
const ROOM = 46
/** The labels' size, relative to the page's letters. */
const SIZE = 0.82

/** Writes names under the nodes, or else above, those picked out first, and leaves out what would cover another. */
export function paintLabels(painting: SwarmPainting, scene: Scene, emphasis: Emphasis): void {
  const { context } = painting
  const taken: Box[] = []
  context.textAlign = 'center'
  context.textBaseline = 'top'
  context.lineJoin = 'round'
  const write = (node: Node | undefined) => node && taken.length < MAX_LABELS && label(painting, node, taken)
  for (const id of [emphasis.hovered, emphasis.selected]) if (id !== undefined) write(scene.node(id))
  const rest = hasRoom(painting, scene) ? scene.nodes.map(({ body }) => body.id) : []
  for (const id of new Set(emphasis.found ?? [...scene.outliers, ...rest]))
    if (id !== emphasis.hovered && id !== emphasis.selected) write(scene.node(id))
}

/** Whether neighbours stand far enough apart for names between them. */
function hasRoom({ viewport }: SwarmPainting, scene: Scene): boolean {
  const box = bounds(scene.layout.bodies)
  const area = (box.right - box.left) * (box.bottom - box.top) * viewport.scale ** 2
  return scene.nodes.length <= 24 || area / scene.nodes.length > ROOM ** 2
}

function label(painting: SwarmPainting, node: Node, taken: Box[]): void {
  const { context, viewport, size, palette } = painting
  const x = node.body.x * viewport.scale + viewport.x
  const centre = node.body.y * viewport.scale + viewport.y
  const rim = node.radius * nodeScale(viewport.scale) * 1.36 + 4
  if (x < 0 || centre + rim < 0 || x > size.width || centre + rim > size.height) return
  const letter = palette.rem * SIZE
  const lines = [
    { text: node.hosts, colour: palette.ink },
    { text: node.lack, colour: palette.failed },
    { text: node.caption, colour: palette.muted },
  ].filter(({ text }) => text !== '')
  // Letters are a little wider than half their height: measuring each text would cost more than it places better.
  const halfWidth = Math.max(node.name.length, ...lines.map(({ text }) => text.length)) * letter * 0.28 + 3
  const height = letter * (1.2 + 1.15 * lines.length)
  const boxAt = (top: number): Box => ({
    left: x - halfWidth,
    top: top - 1,
    right: x + halfWidth,
    bottom: top + height,
  })
  const y = [centre + rim, centre - rim - height].find(top => !taken.some(other => overlap(boxAt(top), other)))
  if (y === undefined) return
  taken.push(boxAt(y))
  context.lineWidth = 3
  context.strokeStyle = palette.paper
  context.fillStyle = palette.ink
  context.font = `600 ${letter}px system-ui, sans-serif`
  context.strokeText(node.name, x, y)
  context.fillText(node.name, x, y)
  context.font = `${letter * 0.95}px system-ui, sans-serif`
  for (const [i, { text, colour }] of lines.entries()) {
    context.fillStyle = colour
    context.strokeText(text, x, y + letter * 1.15 * (i + 1))
    context.fillText(text, x, y + letter * 1.15 * (i + 1))
  }
}

function overlap(a: Box, b: Box): boolean {
  return a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom
}
