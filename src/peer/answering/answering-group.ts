/**
 * Returns the name of the membership group of a mesh's peers that serve or request inference. It differs from the run's
 * id, so that the heartbeats of a run's trainers have a topic of their own.
 */
export function answeringGroup(mesh: string): string {
  return `${mesh}/answers`
}
