/**
 * The record of passes. Every run appends to a local file that git ignores, and `npm run test:record` copies the newest
 * pass of each part into the committed file. Both have one JSON object on each line.
 */

import { appendFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import type { Costs } from '../costs.ts'
import type { Result } from '../run-part.ts'
import type { Checkout } from './git.ts'

export const committedPassesPath = 'test/passes.jsonl'
export const localPassesPath = '.build/passes.jsonl'

export interface Pass {
  readonly name: string
  readonly commit: string
  /** When it ended, in ISO 8601. */
  readonly date: string
  readonly seconds: number
  /** Includes the processes that the part started. */
  readonly cpuSeconds?: number
  /** The number of tests that did not run. */
  readonly skipped?: number
  /** The checkout had changes that were not committed. */
  readonly isDirty?: boolean
}

/** The newest pass, by the name of the part. */
export type Passes = ReadonlyMap<string, Pass>

const tenths = (seconds: number): number => Number(seconds.toFixed(1))

/** A part that failed or ran no test has no pass. */
export function passOf(result: Result, { commit, isDirty }: Checkout, date: Date): Pass | undefined {
  const { part, passed, failed, seconds, cpuSeconds, skipped } = result
  if (failed > 0 || passed === 0) return undefined
  return {
    name: part.name,
    commit,
    date: date.toISOString(),
    seconds: tenths(seconds),
    ...(cpuSeconds !== undefined && { cpuSeconds: tenths(cpuSeconds) }),
    ...(skipped.length > 0 && { skipped: skipped.length }),
    ...(isDirty && { isDirty }),
  }
}

/** A run that was killed can leave half a line, which is no pass. */
function parseLine(line: string): Pass[] {
  try {
    const pass = JSON.parse(line) as Pass
    const hasTexts = [pass.name, pass.commit, pass.date].every((field) => typeof field === 'string')
    return hasTexts && Number.isFinite(pass.seconds) && Number.isFinite(pass.cpuSeconds ?? 0) ? [pass] : []
  } catch {
    return []
  }
}

/** A missing file has no passes. */
export function readPasses(...paths: readonly string[]): Passes {
  const lines = paths.filter((path) => existsSync(path)).flatMap((path) => readFileSync(path, 'utf8').split('\n'))
  const passes = lines.flatMap(parseLine).sort((a, b) => a.date.localeCompare(b.date))
  return new Map(passes.map((pass) => [pass.name, pass]))
}

export function appendPass(path: string, pass: Pass): void {
  mkdirSync(dirname(path), { recursive: true })
  // The first line break ends a half-written line of an earlier run.
  appendFileSync(path, `\n${JSON.stringify(pass)}\n`)
}

/** Adds the passes of `sources` to the file `path`, for the names in `known`. Returns how many parts it then has. */
export function mergePasses(path: string, sources: readonly string[], known: ReadonlySet<string>): number {
  const passes = [...readPasses(path, ...sources).values()].filter(({ name }) => known.has(name))
  passes.sort((a, b) => (a.name < b.name ? -1 : 1))
  writeFileSync(path, passes.map((pass) => `${JSON.stringify(pass)}\n`).join(''))
  return passes.length
}

/** The commit at which every test of the part passed, if the record shows one. */
export function provenCommit(passes: Passes, name: string): string | undefined {
  const pass = passes.get(name)
  return pass === undefined || pass.isDirty === true || pass.skipped !== undefined ? undefined : pass.commit
}

/** The costs, with the measured time for each part that has passed. With skipped tests, that is only a lower limit. */
export function withMeasured(costs: Costs, passes: Passes): Costs {
  const measured = [...passes.values()].map(({ name, seconds, skipped }) => [
    name,
    skipped === undefined ? seconds : Math.max(seconds, costs[name] ?? 0),
  ])
  return { ...costs, ...(Object.fromEntries(measured) as Costs) }
}

/** The average number of cores that each part uses, where that is known. */
export function loadsOf(costs: Costs, passes: Passes): ReadonlyMap<string, number> {
  const loads = new Map<string, number>()
  for (const { name, seconds, cpuSeconds, skipped } of passes.values()) {
    if (cpuSeconds === undefined || skipped !== undefined) continue
    // A part that waited for a core looks lighter than it is, so the shorter of its known times counts.
    loads.set(name, cpuSeconds / Math.min(seconds, costs[name] ?? seconds))
  }
  return loads
}
