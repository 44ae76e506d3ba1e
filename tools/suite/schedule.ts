/** Decides when each part runs: group after group, the longest part first, with the background parts beside them. */

import { type Costs, secondsOf } from './costs.ts'
import type { Group, Part } from './parts.ts'

/** Parts of a group that run at once on two cores. More would make tests with real timeouts flaky. */
const jobs = { static: 2, unit: 1, real: 3, pairs: 2, alone: 1 } as const
const foreground = ['static', 'unit', 'real', 'pairs', 'alone'] as const

/** Runs every part once. Parts of a group that run at the same time get different values of `worker`. */
export async function schedule(
  parts: readonly Part[],
  costs: Costs,
  run: (part: Part, worker: number) => Promise<void>,
): Promise<void> {
  const queues = new Map<Group, Part[]>()
  for (const part of parts.toSorted((a, b) => secondsOf(costs, b) - secondsOf(costs, a))) {
    queues.set(part.group, [...(queues.get(part.group) ?? []), part])
  }
  const work = async (group: Group, worker: number): Promise<void> => {
    const queue = queues.get(group) ?? []
    for (let part = queue.shift(); part !== undefined; part = queue.shift()) await run(part, worker)
  }
  const background = [work('background', 0)]
  for (const group of foreground) {
    // Static checks and unit tests fill the cores. Most background work is kept for the clusters, which leave gaps.
    if (group === 'real') background.push(work('background', 1))
    await Promise.all(Array.from({ length: jobs[group] }, (_, worker) => work(group, worker)))
  }
  await Promise.all(background)
}
