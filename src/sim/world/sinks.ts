/**
 * The small ports of a simulated process: seeded entropy, a 64-bit hash, a log that feeds the trace, and metrics.
 * The hash is not XXH64, because no package may be imported here. It only needs to be deterministic and to distinguish
 * different bytes.
 */

import { Histogram } from '../../base/histogram.ts'
import type { Entropy } from '../../ports/entropy.ts'
import type { Hasher } from '../../ports/compute/hasher.ts'
import type { Log, LogFields } from '../../ports/log.ts'
import type { Metrics } from '../../ports/metrics.ts'
import type { World } from './clock.ts'
import type { Seeded } from './seed.ts'

/** The Entropy port over a seeded generator. */
export function simEntropy(random: Seeded): Entropy {
  return { bytes: (length) => random.bytes(length), unit: () => random.unit() }
}

/** The Hasher port of the simulated world: two lanes of 32 bits over words (the mixing of MurmurHash3). */
export const simHasher: Hasher = {
  sumInto: (bytes, out, at) => {
    const { length } = bytes
    let a = 0x2545f491 ^ length
    let b = 0x9e3779b1 ^ length
    // A view reads words much faster, but creating one costs more than hashing a short record.
    const view = length >= 1024 && length % 4 === 0 ? new DataView(bytes.buffer, bytes.byteOffset, length) : undefined
    for (let i = 0; i < length; i += 4) {
      // Bytes past the end are undefined, which the shifts treat as 0.
      const word =
        view !== undefined
          ? view.getInt32(i, true)
          : (bytes[i] as number) |
            ((bytes[i + 1] as number) << 8) |
            ((bytes[i + 2] as number) << 16) |
            ((bytes[i + 3] as number) << 24)
      a = Math.imul(a ^ word, 0xcc9e2d51)
      a = (a << 15) | (a >>> 17)
      b = Math.imul(b ^ word, 0x1b873593)
      b = (b << 13) | (b >>> 19)
    }
    putU32le(out, at, finish(a))
    putU32le(out, at + 4, finish(b))
  },
}

function finish(lane: number): number {
  let hash = lane
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b)
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35)
  return (hash ^ (hash >>> 16)) >>> 0
}

function putU32le(out: Uint8Array, at: number, value: number): void {
  for (let i = 0; i < 4; i++) out[at + i] = (value >>> (8 * i)) & 0xff
}

/** What a process logged. */
export interface LoggedEvent {
  readonly host: string
  readonly level: 'debug' | 'info' | 'warn' | 'error'
  readonly event: string
  readonly fields: LogFields
}

/** The Log port: every event is part of the trace, and `seen` gets it. */
export function simLog(world: World, host: string, seen: (event: LoggedEvent) => void, fields: LogFields = {}): Log {
  const write = (level: LoggedEvent['level'], event: string, more: LogFields = {}): void => {
    const all = { ...fields, ...more }
    const shown = Object.entries(all)
      .map(([name, value]) => `${name}=${String(value)}`)
      .join(' ')
    world.note(host, `${level} ${event} ${shown}`)
    seen({ host, level, event, fields: all })
  }
  return {
    debug: (event, more) => write('debug', event, more),
    info: (event, more) => write('info', event, more),
    warn: (event, more) => write('warn', event, more),
    error: (event, more) => write('error', event, more),
    with: (more) => simLog(world, host, seen, { ...fields, ...more }),
  }
}

/** The Metrics port of a process that nobody scrapes. */
export const simMetrics: Metrics = {
  count: () => undefined,
  gauge: () => undefined,
  histogram: () => new Histogram([]),
  with: () => simMetrics,
}
