/**
 * The mode and modification time of a file, as object metadata.
 *
 * The names and formats are those that rclone uses on S3: `mtime` is seconds since 1970, and `mode` is octal with the file
 * type (`100644`). If the user's own metadata has one of these names, the attribute is stored as `holdfast-NAME`.
 */

import type { Stats } from 'node:fs'
import { merged } from '../../../base/merged.ts'
import { limits } from '../../../model/limits.ts'

export type Metadata = Readonly<Record<string, string>>

export interface Attributes {
  /** Permission bits only: never setuid, setgid or sticky. */
  readonly mode?: number | undefined
  readonly modifiedMs?: number | undefined
}

const permissionBits = 0o777
const regularFile = 0o100000
const fallbackPrefix = 'holdfast-'

export function attributesOfFile({ mode, mtimeMs }: Stats): Attributes {
  return { mode: mode & permissionBits, modifiedMs: mtimeMs }
}

/** Malformed values are ignored. */
export function attributesOfObject(metadata: Metadata): Attributes {
  const valid = (name: string, format: RegExp): string | undefined =>
    [metadata[fallbackPrefix + name], metadata[name]].find((value) => value !== undefined && format.test(value))
  const mode = valid('mode', /^0?10[0-7]{4}$/)
  const seconds = valid('mtime', /^-?\d{1,11}(\.\d{1,9})?$/)
  return {
    mode: mode === undefined ? undefined : Number.parseInt(mode, 8) & permissionBits,
    modifiedMs: seconds === undefined ? undefined : Number(seconds) * 1000,
  }
}

/** The metadata without the entries that `attributesOfObject` reads. */
export function withoutAttributes(metadata: Metadata): Metadata {
  const rest = { ...metadata }
  for (const name of ['mode', 'mtime']) {
    const used = [fallbackPrefix + name, name].find((key) => key in rest)
    if (used !== undefined) delete rest[used]
  }
  return rest
}

function bytesOf(metadata: Metadata): number {
  return Object.entries(metadata).reduce((sum, [name, value]) => sum + Buffer.byteLength(name + value), 0)
}

/** Adds the attributes that fit. The user's metadata is never changed; `isComplete` is false if an attribute was left out. */
export function withAttributes(
  own: Metadata,
  { mode, modifiedMs }: Attributes,
): { readonly metadata: Metadata; readonly isComplete: boolean } {
  const values = {
    mode: mode === undefined ? undefined : (regularFile | mode).toString(8),
    mtime: modifiedMs === undefined ? undefined : (modifiedMs / 1000).toFixed(6).replace(/000$/, ''),
  }
  const metadata: Record<string, string> = merged(own, {})
  let freeBytes = limits.userMetadataBytesMax - bytesOf(own)
  let isComplete = true
  for (const [name, value] of Object.entries(values)) {
    if (value === undefined) continue
    const key = name in own ? fallbackPrefix + name : name
    // Both are ASCII.
    const bytes = key.length + value.length
    if (key in own || bytes > freeBytes) isComplete = false
    else {
      metadata[key] = value
      freeBytes -= bytes
    }
  }
  return { metadata, isComplete }
}

/** True if `actual` has every attribute that `wanted` has. Times are compared to the millisecond. */
export function hasAttributes(actual: Attributes, wanted: Attributes): boolean {
  if (wanted.mode !== undefined && wanted.mode !== actual.mode) return false
  return wanted.modifiedMs === undefined || Math.abs(wanted.modifiedMs - (actual.modifiedMs ?? Number.NaN)) < 1
}

/** A time as `utimes` takes it. It is a string because Node replaces a negative number by the current time. */
export function utimesValue(modifiedMs: number): string {
  // libuv truncates to microseconds, and the nearest double may lie just below the wanted one.
  const margin = modifiedMs % 1000 === 0 ? 0 : 3e-7
  return String(modifiedMs / 1000 + margin)
}
