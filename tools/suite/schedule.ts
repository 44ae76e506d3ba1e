/** Decides when each part runs: group after group, the longest part first, with the background parts beside them. */

import { type Costs, secondsOf } from './costs.ts'
import type { Group, Part } from './part.ts'

/** Parts of a group that run at once on two cores. More would make tests with real timeouts flaky. */
const jobsOnTwoCores = { static: 2, real: 3, pairs: 2, alone: 1 } as const
/** Tests have 8 ranges of ports (test/support/processes.ts). */
const jobsMax = 8
const foreground = ['static', 'unit', 'real', 'pairs', 'alone'] as const

/** Runs every part once. Parts of a group that run at the same time get different values of `worker`. */
export async function schedule(
  parts: readonly Part[],
  costs: Costs,
  cores: number,
  run: (part: Part, worker: number) => Promise<void>,
): Promise<void> {
  // Unit tests wait for a quarter of their time, so they get one job more than there are cores.
  const jobs = { ...jobsOnTwoCores, unit: Math.min(jobsMax, cores + 1) }
  const queues = new Map<Group, Part[]>()
  for (const part of parts.toSorted((a, b) => secondsOf(costs, b) - secondsOf(costs, a))) {
    queues.set(part.group, [...(queues.get(part.group) ?? []), part])
  }
  const work = async (group: Group, worker: number): Promise<void> => {
    const queue = queues.get(group) ?? []
    for (let part = queue.shift(); part !== undefined; part = queue.shift()) await run(part, worker)
  }
  const background = [work('background', 0), work('background', 1)]
  for (const group of foreground) {
    await Promise.all(Array.from({ length: jobs[group] }, (_, worker) => work(group, worker)))
  }
  await Promise.all(background)
}
