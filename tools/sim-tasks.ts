/**
 * The worker side of the simulator's command line. A task is one seed at one level. Tasks and results are plain data.
 */

import { nodeCrypto } from '../src/drivers/system/crypto.ts'
import { siteEvents, type SiteCounts } from '../src/sim/sites/counts.ts'
import { simulate } from '../src/sim/cluster/cluster.ts'
import { SimFailure } from '../src/sim/cluster/outcome.ts'
import { describeErasureCounts, type ErasureCounts } from '../src/sim/erasure/counts.ts'
import type { FaultKind } from '../src/sim/cluster/nemesis.ts'
import { drawPlan } from '../src/sim/raft/draw.ts'
import { planOf, type RaftPlan, shortPlan } from '../src/sim/raft/plan.ts'
import { shrinkPlan } from '../src/sim/raft/shrink.ts'
import { RaftFailure, simulatePlan } from '../src/sim/raft/simulate.ts'
import type { TraceLine } from '../src/sim/raft/trace.ts'
import type { StorageKind } from '../src/sim/cluster/swarm.ts'
import { turns } from './turns.ts'
import { type Counts, describeCounts } from '../src/sim/check/counts.ts'
import { spaceEvents } from '../src/sim/space/plan.ts'

export type Level = 'raft' | 'cluster'

/** One run. */
export interface Task {
  readonly level: Level
  readonly seed: number
  /** The duration of fault injection, in virtual milliseconds. */
  readonly chaosMs: number
  /** Stops the run at this virtual time. Undefined: runs to the end. */
  readonly untilMs?: number | undefined
  readonly trace: boolean
  /** Only what happens at this process is traced; undefined: everything. */
  readonly node?: string | undefined
  readonly faults?: readonly FaultKind[] | undefined
  readonly clients?: number | undefined
  readonly storage?: StorageKind | undefined
  readonly volumes?: boolean | undefined
  readonly erasure?: boolean | undefined
  readonly space?: boolean | undefined
  readonly sites?: boolean | undefined
  readonly partitions?: boolean | undefined
  readonly members?: boolean | undefined
  readonly archive?: boolean | undefined
  readonly undo?: boolean | undefined
  readonly claims?: boolean | undefined
  readonly pair?: boolean | undefined
  readonly migration?: boolean | undefined
  readonly recovery?: boolean | undefined
  readonly alerts?: boolean | undefined
  readonly roll?: boolean | undefined
  readonly growth?: boolean | undefined
  /** A Raft scenario, as JSON, to run instead of the seed's plan. */
  readonly scenario?: string | undefined
  /** Run it a second time and compare. */
  readonly twice: boolean
  /** The maximum number of attempts to shrink a failing Raft run. */
  readonly shrinkRuns?: number | undefined
}

/** The random choices of a failed run, for shrinking it. */
export interface Drawn {
  readonly faults: readonly FaultKind[]
  readonly clients: number
  readonly storage: StorageKind
}

/** How a run ended. */
export type Ended =
  | {
      readonly kind: 'passed'
      readonly line: string
      readonly events: number
      readonly level: Level
      readonly erasure?: ErasureCounts | undefined
      readonly space?: Counts | undefined
      readonly sites?: SiteCounts | undefined
    }
  | {
      readonly kind: 'failed'
      readonly reason: string
      readonly drawn?: Drawn | undefined
      /** What a failing run of Raft was shrunk to, as the content of a scenario file. */
      readonly scenario?: string | undefined
    }

/** A worker's messages: trace lines, then the result. */
export type Report = { readonly kind: 'trace'; readonly line: string } | Ended

const healMs = 120_000

function traceLine(timeMs: number, who: string, text: string): string {
  return `${timeMs.toFixed(3).padStart(12)}  ${who.padEnd(8)} ${text}`
}

/** The task's trace callback. Undefined if tracing is off. */
function tracer({ trace, node }: Task, print: (line: string) => void): TraceLine | undefined {
  if (!trace) return undefined
  return (timeMs, who, text) => {
    if (node === undefined || who === node) print(traceLine(timeMs, who, text))
  }
}

function hex(hash: number): string {
  return hash.toString(16).padStart(8, '0')
}

function differ(): Error {
  return new Error('two runs of the same seed differ: the code is not deterministic')
}

async function runCluster(task: Task, trace: (line: string) => void): Promise<Ended> {
  const { seed, chaosMs, untilMs, faults, clients, storage, volumes, space, erasure } = task
  const startMs = performance.now()
  const sites = task.sites === true ? { crypto: nodeCrypto } : undefined
  const options = {
    seed,
    turns,
    chaosMs,
    untilMs,
    healMs,
    faults,
    clients,
    storage,
    volumes,
    space,
    erasure,
    sites,
    partitions: task.partitions,
    growth: task.growth,
    members: task.members,
    recovery: task.recovery === true ? { crypto: nodeCrypto } : undefined,
    alerts: task.alerts === true ? { crypto: nodeCrypto } : undefined,
    roll: task.roll === true ? { crypto: nodeCrypto } : undefined,
    archive: task.archive === true ? { crypto: nodeCrypto } : undefined,
    undo: task.undo === true ? { crypto: nodeCrypto } : undefined,
    claims: task.claims === true ? { crypto: nodeCrypto } : undefined,
    pair: task.pair === true ? { crypto: nodeCrypto } : undefined,
    migration: task.migration === true ? { crypto: nodeCrypto } : undefined,
  }
  const result = await simulate({ ...options, trace: tracer(task, trace) })
  if (task.twice && (await simulate(options)).hash !== result.hash) throw differ()
  const seconds = ((performance.now() - startMs) / 1000).toFixed(1)
  const { events, virtualMs, operations, applied, plan } = result
  const line = `cluster seed ${seed}: ${events} events, ${virtualMs} ms virtual in ${seconds} s, ${operations} operations, applied ${applied}, hash ${hex(result.hash)}; ${plan}`
  const counts =
    (result.erasure && describeErasureCounts(result.erasure)) ??
    (result.sites && describeCounts(siteEvents, result.sites)) ??
    (result.space && describeCounts(spaceEvents, result.space))
  return {
    kind: 'passed',
    line: counts === undefined ? line : `${line}; ${counts}`,
    events,
    level: 'cluster',
    erasure: result.erasure,
    space: result.space,
    sites: result.sites,
  }
}

/** The smallest plan that fails as the task's did. */
function shrunkScenario(task: Task, error: unknown): string | undefined {
  if (task.level !== 'raft' || (task.shrinkRuns ?? 0) === 0 || !(error instanceof RaftFailure)) return undefined
  const { plan } = shrinkPlan(planOfTask(task), task.shrinkRuns ?? 0)
  return JSON.stringify(shortPlan(plan))
}

function drawnOf(error: unknown): Drawn | undefined {
  if (!(error instanceof SimFailure)) return undefined
  const { faults, clients, storage } = error
  return { faults, clients, storage }
}

function reasonOf(error: unknown): string {
  const cause = error instanceof SimFailure ? error.cause : error
  return cause instanceof Error ? (cause.stack ?? cause.message) : String(cause)
}

function planOfTask({ seed, scenario, untilMs }: Task): RaftPlan {
  const plan = scenario === undefined ? drawPlan(seed) : planOf(JSON.parse(scenario))
  return untilMs === undefined ? plan : { ...plan, untilUs: Math.min(plan.untilUs, untilMs * 1000) }
}

function runRaft(task: Task, trace: (line: string) => void): Ended {
  const startMs = performance.now()
  const plan = planOfTask(task)
  const result = simulatePlan(plan, { trace: tracer(task, trace) })
  if (task.twice && simulatePlan(plan).hash !== result.hash) throw differ()
  const seconds = ((performance.now() - startMs) / 1000).toFixed(2)
  const { events, virtualMs, operations, committed } = result
  const line = `raft seed ${plan.seed}: ${events} events, ${virtualMs} ms virtual in ${seconds} s, ${operations} operations, ${committed} committed, hash ${hex(result.hash)}; ${result.plan}`
  return { kind: 'passed', line, events, level: 'raft' }
}

/** Carries a task out; never rejects. */
export async function runTask(task: Task, trace: (line: string) => void): Promise<Ended> {
  try {
    return task.level === 'raft' ? runRaft(task, trace) : await runCluster(task, trace)
  } catch (error) {
    return { kind: 'failed', reason: reasonOf(error), drawn: drawnOf(error), scenario: shrunkScenario(task, error) }
  }
}
