/**
 * Decides from the raw bytes of all machines which acknowledged objects could still be recovered. It parses no format.
 *
 * An object is recoverable if some disk holds its undeleted bytes, and some state, Raft log, backup or journal holds its
 * record. Directories that were moved aside and machines that are off count too. Only an injected fault or a user's
 * delete may end that. A file ends at a write that a power failure has torn.
 */

import { equalBytes, utf8 } from '../../base/bytes.ts'
import type { SimDirectory } from '../world/directories.ts'
import type { Seeded } from '../world/seed.ts'
import type { ServerPlace } from './supervisor.ts'

export interface TrackedObject {
  readonly key: string
  /** Unique, and stored only in the object's record. */
  readonly contentType: string
  /** Its length is unique, and it starts with the key. */
  readonly body: Uint8Array
  acknowledgedMs: number
}

const keyPrefix = 'Object-'
const typePrefix = 'Record/'
const digits = 3

/** Calls `found` with each text of `prefix` and a number in `bytes`. */
function search(bytes: Uint8Array, prefix: string, found: (text: string, offset: number) => void): void {
  const [first, second] = [prefix.charCodeAt(0), prefix.charCodeAt(1)]
  for (let at = bytes.indexOf(first); at >= 0; at = bytes.indexOf(first, at + 1)) {
    if (bytes[at + 1] !== second) continue
    const text = String.fromCharCode(...bytes.subarray(at, at + prefix.length + digits))
    if (text.startsWith(prefix)) found(text, at)
  }
}

function extentsOf({ extents }: SimDirectory): Uint8Array[] {
  return extents.numbers.flatMap((number) => extents.peek(number) ?? [])
}

export class Oracle {
  /** Acknowledged objects that no user has tried to delete, and that were recoverable after the last fault. */
  readonly objects: Map<string, TrackedObject> = new Map()
  /** A fault has destroyed their records, but the disks have had time to note that history. Their bytes must stay. */
  orphans: TrackedObject[] = []
  readonly #servers: readonly ServerPlace[]
  #count = 0

  constructor(servers: readonly ServerPlace[]) {
    this.#servers = servers
  }

  /** Some are too large for a copy in the disk's index. */
  newObject(random: Seeded): TrackedObject {
    const number = String(++this.#count).padStart(digits, '0')
    const key = keyPrefix + number
    const body = random.bytes((random.chance(0.2) ? 17_000 : 100) + this.#count)
    body.set(utf8(key))
    return { key, contentType: typePrefix + number, body, acknowledgedMs: 0 }
  }

  *#metadataFiles(): Generator<Uint8Array> {
    for (const { data, disks } of this.#servers) {
      for (const directory of data.names.map((name) => data.at(name))) {
        for (const store of directory.kv.names) for (const { value } of directory.kv.entries(store)) yield value
        yield* [directory, ...directory.setAsideLogs].flatMap(extentsOf)
      }
      for (const { backups } of disks.map((disk) => disk.directory)) {
        yield* backups.names.map((name) => backups.peekWhole(name))
      }
    }
  }

  withoutRecord(): TrackedObject[] {
    const missing = new Map([...this.objects.values()].map((object) => [object.contentType, object]))
    for (const bytes of this.#metadataFiles()) {
      if (missing.size === 0) break
      search(bytes, typePrefix, (contentType) => missing.delete(contentType))
    }
    return [...missing.values()]
  }

  withoutBytes(): TrackedObject[] {
    const missing = new Map([...this.objects.values(), ...this.orphans].map((object) => [object.key, object]))
    for (const { directory, chunks } of this.#servers.flatMap(({ disks }) => disks)) {
      if (missing.size === 0) break
      const lengths = new Set(chunks.values())
      for (const bytes of extentsOf(directory)) {
        search(bytes, keyPrefix, (key, at) => {
          const body = missing.get(key)?.body
          if (body && lengths.has(body.length) && equalBytes(bytes.subarray(at, at + body.length), body))
            missing.delete(key)
        })
      }
    }
    return [...missing.values()]
  }

  /** Throws if an object has become unrecoverable. */
  check(when: string): void {
    for (const [what, lost] of [
      ['bytes', this.withoutBytes()],
      ['records', this.withoutRecord()],
    ] as const) {
      if (lost.length > 0) throw new Error(`${when}, the last ${what} of ${describeObjects(lost)} were destroyed`)
    }
  }

  /** Call it right after a fault, and `check` right before. Forgets the objects that the fault has destroyed. */
  acceptFault(): void {
    for (const { key } of [...this.withoutBytes(), ...this.withoutRecord()]) this.objects.delete(key)
  }
}

export function describeObjects(objects: readonly TrackedObject[]): string {
  const others = objects.length > 1 ? ` and ${objects.length - 1} more` : ''
  return `the recoverable ${objects[0]?.key}${others}`
}
