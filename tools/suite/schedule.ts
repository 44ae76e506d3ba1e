/** Decides when each part runs: group after group, the longest part first, with the background parts beside them. */

import { type Costs, secondsOf } from './costs.ts'
import type { Group, Part } from './parts.ts'

/** Parts of a group that run at once on two cores. More would make tests with real timeouts flaky. */
const jobs: Readonly<Record<Group, number>> = { static: 2, unit: 1, real: 3, pairs: 2, alone: 1, background: 2 }
const foreground: readonly Group[] = ['static', 'unit', 'real', 'pairs', 'alone']

/** Runs every part once. Parts of a group that run at the same time get different values of `worker`. */
export async function schedule(
  parts: readonly Part[],
  costs: Costs,
  run: (part: Part, worker: number) => Promise<void>,
): Promise<void> {
  const runGroup = async (group: Group): Promise<void> => {
    const queue = parts.filter((part) => part.group === group).sort((a, b) => secondsOf(costs, b) - secondsOf(costs, a))
    const work = async (worker: number): Promise<void> => {
      for (let part = queue.shift(); part !== undefined; part = queue.shift()) await run(part, worker)
    }
    await Promise.all(Array.from({ length: jobs[group] }, (_, worker) => work(worker)))
  }
  const background = runGroup('background')
  for (const group of foreground) await runGroup(group)
  await background
}
