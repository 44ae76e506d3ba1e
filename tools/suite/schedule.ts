/**
 * Decides when each part runs. Parts of one group run together, with the background parts beside them. Each group has a
 * usual number of jobs. A further part joins them only if the recorded CPU times of all of them fit.
 */

import { type Costs, secondsOf } from './costs.ts'
import type { Group, Part } from './part.ts'

/** Parts of a group that run at once on two cores, whatever they use. More would make tests with real timeouts flaky. */
const jobsOnTwoCores = { static: 2, real: 3, pairs: 2, alone: 1, background: 2 } as const
/** The limit for parts that mostly wait. */
const waitingJobs: Partial<Record<Group, number>> = { real: 4, pairs: 4 }
/** Tests have 8 ranges of ports (test/support/processes.ts). */
const jobsMax = 8
const groupOrder: readonly Group[] = ['background', 'static', 'unit', 'real', 'pairs', 'alone']

export interface Plan {
  readonly costs: Costs
  readonly cores: number
  /** The cores that each part uses on average, and the share of two cores that more than the usual jobs may use. */
  readonly sharing?: { readonly loads: ReadonlyMap<string, number>; readonly share: number }
  /** No part starts that would end later, by its cost. */
  readonly budgetSeconds?: number
  /** The parts are in the order of their importance. Otherwise they run group after group, the longest first. */
  readonly isByPriority?: boolean
}

interface Job {
  readonly part: Part
  readonly worker: number
  /** Expected, in seconds from the start. */
  readonly end: number
}

type Queue = 'first' | 'background' | 'foreground'

function queueOf({ group, needsIdleHost }: Part): Queue {
  if (needsIdleHost === true) return 'first'
  return group === 'background' ? 'background' : 'foreground'
}

/** The parts in the order in which they get their turn. */
export function inOrder(parts: readonly Part[], { costs, isByPriority }: Plan): Part[] {
  if (isByPriority === true) return [...parts]
  const rank = ({ group }: Part): number => groupOrder.indexOf(group)
  return parts.toSorted((a, b) => rank(a) - rank(b) || secondsOf(costs, b) - secondsOf(costs, a))
}

function mayJoin(part: Part, jobs: readonly Job[], { cores, sharing }: Plan): boolean {
  const { group } = part
  if (jobs.some((job) => job.part.group !== group)) return false
  // Unit tests wait for a quarter of their time, so they get one job more than there are cores.
  if (jobs.length < (group === 'unit' ? Math.min(jobsMax, cores + 1) : jobsOnTwoCores[group])) return true
  if (sharing === undefined || jobs.length >= (waitingJobs[group] ?? 0)) return false
  const loads = [part, ...jobs.map((job) => job.part)].map(({ name }) => sharing.loads.get(name) ?? Infinity)
  return loads.reduce((sum, load) => sum + load) <= sharing.share * Math.min(cores, 2)
}

/** `waiting` and `jobs` all belong to one queue. */
function nextPart(waiting: readonly Part[], jobs: readonly Job[], plan: Plan, now: number): Part | undefined {
  const endOf = (part: Part): number => now + secondsOf(plan.costs, part)
  const fitting = waiting.filter((part) => endOf(part) <= (plan.budgetSeconds ?? Infinity))
  const [first] = fitting
  if (first === undefined || mayJoin(first, jobs, plan)) return first
  if (first.group === jobs[0]?.part.group) return undefined
  // The first part waits for another group to end. A later part may use that time, if it does not prolong it.
  const groupEnd = Math.max(...jobs.map(({ end }) => end))
  return fitting.find((part) => endOf(part) <= groupEnd && mayJoin(part, jobs, plan))
}

/**
 * Runs each part at most once, and resolves to those for which the budget had no room. Parts of a group that run at the
 * same time get different values of `worker`. `elapsed` gives the seconds since the start.
 */
export async function schedule(
  parts: readonly Part[],
  plan: Plan,
  elapsed: () => number,
  run: (part: Part, worker: number) => Promise<void>,
): Promise<Part[]> {
  const waiting = new Set(inOrder(parts, plan))
  const work = async (queue: Queue): Promise<void> => {
    const running = new Map<Job, Promise<unknown>>()
    for (;;) {
      const jobs = [...running.keys()]
      const own = [...waiting].filter((part) => queueOf(part) === queue)
      const part = nextPart(own, jobs, plan, elapsed())
      if (part === undefined) {
        if (running.size === 0) return
        await Promise.race(running.values())
        continue
      }
      let worker = 0
      while (jobs.some((job) => job.worker === worker)) worker++
      const job = { part, worker, end: elapsed() + secondsOf(plan.costs, part) }
      waiting.delete(part)
      const ended = run(part, worker).then(() => running.delete(job))
      running.set(job, ended)
    }
  }
  await work('first')
  await Promise.all([work('background'), work('foreground')])
  return [...waiting]
}
