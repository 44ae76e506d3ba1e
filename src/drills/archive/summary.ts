/** Describes the drill lose-everything. It ends on another cluster, so it has its own runner instead of a `Scenario`. */

import type { ScenarioSummary } from '../types.ts'

export const loseEverything: ScenarioSummary = {
  name: 'lose-everything',
  title: 'Lose everything',
  about: 'SIGKILL of three servers, and the loss of all their disks: an empty machine restores from the archive',
  needs: ['kill', 'start'],
}
