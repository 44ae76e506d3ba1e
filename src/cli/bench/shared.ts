/** Helpers shared by the `bench` commands: options, listing and deleting benchmark objects, and number formats. */

import type { Command } from 'commander'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import type { CallLimits, CommitOperation, Store } from '../../sdk/api/types.ts'
import type { LoopPlan } from './closed-loop.ts'
import { parseTime } from '../context.ts'

const inFlightMax = 1024
const secondsMax = 24 * 3600
/**
 * The warm-up lets the JIT compile the client. It lasts this long, or as long as the measurement if that is shorter.
 */
const warmSecondsMax = 3
/** Maximum number of keys held in memory. */
const keysMax = 200_000
/** Deletes per commit. */
const deletesAtOnce = 128

export interface LoopFlags {
  readonly parallel: string
  readonly time: string
  readonly baselines?: boolean
  readonly floors?: boolean
}

export function withBaselineOptions(command: Command): Command {
  return command
    .option('--no-baselines', 'skip the baseline measurements of this machine')
    .option('--no-floors', 'same as --no-baselines')
}

export function wantsBaselines({ baselines, floors }: Pick<LoopFlags, 'baselines' | 'floors'>): boolean {
  return baselines !== false && floors !== false
}

/** Throws USAGE. */
export function parseLoop({ parallel, time }: LoopFlags): Omit<LoopPlan, 'bytes'> {
  const inFlight = /^\d{1,4}$/.test(parallel) ? Number(parallel) : 0
  if (inFlight < 1 || inFlight > inFlightMax) {
    throw new StoreError('USAGE', `--parallel ${quote(parallel)} is out of range: use 1 to ${inFlightMax}`)
  }
  const seconds = parseTime(time, '--time') / 1000
  if (seconds > secondsMax) throw new StoreError('USAGE', `--time ${quote(time)} is too long: use 24h at most`)
  return { inFlight, seconds, warmSeconds: Math.min(warmSecondsMax, seconds) }
}

export async function keysBelow(store: Store, bucket: string, prefix: string, limits?: CallLimits): Promise<string[]> {
  const keys: string[] = []
  for await (const entry of store.list(bucket, { ...limits, prefix })) {
    keys.push(entry.key)
    if (keys.length === keysMax) break
  }
  return keys
}

/** Takes no abort signal, so that it also runs after an interrupt. */
export async function deleteBelow(store: Store, bucket: string, prefix: string): Promise<void> {
  const next = (): Promise<string[]> => keysBelow(store, bucket, prefix)
  for (let keys = await next(); keys.length > 0; keys = await next()) {
    for (let at = 0; at < keys.length; at += deletesAtOnce) {
      const operations = keys.slice(at, at + deletesAtOnce).map((key): CommitOperation => ({ delete: { bucket, key } }))
      await store.commit(operations)
    }
  }
}

export const whole = (value: number): string => Math.round(value).toLocaleString('en-US')
export const short = (value: number): string => (value < 10 ? value.toFixed(2) : whole(value))
