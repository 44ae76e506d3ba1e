/** Discovers the files of a data disk, and lists the ways to damage each. */

import { readdirSync, readFileSync, rmSync, statSync, truncateSync } from 'node:fs'
import { join } from 'node:path'
import { flip } from '../metadata/corruption.ts'

export interface FileDamage {
  /** Relative to the disk. */
  readonly file: string
  /** The same for the same damage to files of one kind. */
  readonly kind: string
  readonly title: string
  apply(disk: string): Promise<void> | void
}

/** A named range of a file. */
type Part = readonly [name: string, offset: number, length: number]

const sectorBytes = 4096
const isExtent = (file: string): boolean => file.startsWith('extent-')

export function filesOf(disk: string): string[] {
  const names = readdirSync(disk, { recursive: true, encoding: 'utf8' })
  return names.filter((name) => statSync(join(disk, name), { throwIfNoEntry: false })?.isFile()).sort()
}

/** By docs/formats/extent-log.md. */
function* partsOfExtent(bytes: Buffer): Generator<Part> {
  yield ['extent header', 0, 72]
  yield ['second extent header', bytes.length - sectorBytes, 72]
  for (let group = sectorBytes; group < bytes.length; group += sectorBytes) {
    if (bytes.toString('latin1', group, group + 4) !== 'HFGR') continue
    const [frames, payload] = [bytes.readUInt32BE(group + 60), bytes.readUInt32BE(group + 68)]
    const size = payload > 0 ? 'large' : 'small'
    yield [frames === 0 ? 'watermark' : `${size} group header`, group, 96]
    for (let frame = 0, at = group + 96; frame < frames; frame++) {
      const [body, inline] = [bytes.readUInt32BE(at), bytes.readUInt32BE(at + 4)]
      yield [`${size} record header`, at, 16]
      yield [`${size} record and checksums`, at + 16, body]
      if (inline > 0) yield ['small payload', at + 16 + body + (inline >> 1), 1]
      at += 16 + body + inline
    }
    if (payload > 0) yield ['large payload', group + 2 * sectorBytes, 1]
  }
}

/** Each file missing, emptied and cut in half, and `flips` flipped bits spread over each of its parts. */
export function damagesOf(disk: string, flips: number): FileDamage[] {
  return filesOf(disk).flatMap((file) => {
    const bytes = readFileSync(join(disk, file))
    // A kill can leave a new extent without its size.
    const firstGroupOf = bytes.length > 2 * sectorBytes ? bytes.readUInt32BE(sectorBytes + 12) : 0
    const isSpare = isExtent(file) && firstGroupOf !== Number(/\d+/.exec(file))
    const name = `${isSpare ? 'spare ' : ''}${file.replaceAll(/[0-9a-f]{8,}|\d+/g, 'N')}`
    const damage = (what: string, apply: (path: string) => Promise<void> | void, where = ''): FileDamage => ({
      file,
      kind: `${name}: ${what}`,
      title: `${file}: ${what}${where}`,
      apply: (copy) => apply(join(copy, file)),
    })
    const all = [damage('missing', (path) => rmSync(path))]
    if (bytes.length === 0) return all
    all.push(damage('emptied', (path) => truncateSync(path)))
    all.push(damage('cut in half', (path) => truncateSync(path, bytes.length >> 1)))
    const parts: Part[] = isExtent(file) ? [...partsOfExtent(bytes)] : [['content', 0, bytes.length]]
    for (const [part, from, length] of isSpare ? parts.slice(0, 3) : parts) {
      const count = Math.min(flips, length)
      for (let i = 0; i < count; i++) {
        const at = from + Math.floor(((i + 0.5) * length) / count)
        all.push(damage(`flipped bit in ${part}`, (path) => flip(path, at, 1 << (at % 8)), ` at ${at}`))
      }
    }
    return all
  })
}

/** The last damage of each kind. The index is least likely to know the end of the log. */
export function oneOfEachKind(damages: readonly FileDamage[]): FileDamage[] {
  return [...new Map(damages.map((damage) => [damage.kind, damage])).values()]
}

/** Applies the damage. Returns the keys of the contents whose own bytes it has hit in an extent. */
export async function applyDamage<Key>(
  disk: string,
  damage: FileDamage,
  contents: ReadonlyMap<Key, Uint8Array>,
): Promise<Key[]> {
  const stored = (): Key[] => {
    if (!isExtent(damage.file) || !readdirSync(disk).includes(damage.file)) return []
    const bytes = readFileSync(join(disk, damage.file))
    return [...contents].flatMap(([key, content]) => (bytes.indexOf(content) >= 0 ? [key] : []))
  }
  const before = stored()
  await damage.apply(disk)
  const after = stored()
  return before.filter((key) => !after.includes(key))
}
