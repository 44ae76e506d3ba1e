/** What happens to the directories of stopped servers: rollbacks, losses and damaged files. */

import type { SimDataDirectory, SimDirectory } from '../world/directories.ts'
import type { Seeded } from '../world/seed.ts'
import type { RecoveryContext } from './context.ts'
import type { ServerDisk } from './disk.ts'
import type { SimServer } from './server.ts'

/** `revert` puts back the data directory of every machine, and `clone` all directories of some. */
export const faultKinds = [
  'revert',
  'revert without backups',
  'rollback',
  'clone',
  'lose metadata',
  'lose some',
  'damage',
] as const
export type FaultKind = (typeof faultKinds)[number]

const damages = ['flip a bit in', 'empty', 'remove'] as const

interface MachineCopy {
  readonly data: SimDataDirectory
  readonly disks: readonly ServerDisk[]
}

interface StoredFile {
  readonly path: string
  /** Undefined for a key-value store, whose files are not simulated. */
  readonly bytes: Uint8Array | undefined
  replace(bytes: Uint8Array | undefined): void
}

/** Grouped by the way in which they are stored. */
function filesOf({ path, files, kv, extents, backups }: SimDirectory): StoredFile[][] {
  const describe = <Name extends string | number>(
    part: { peek(name: Name): Uint8Array | undefined; replace(name: Name, bytes: Uint8Array | undefined): void },
    names: readonly Name[],
    prefix = '',
  ): StoredFile[] =>
    names.map((name) => ({
      path: `${path}/${prefix}${name}`,
      bytes: part.peek(name),
      replace: (bytes) => part.replace(name, bytes),
    }))
  const stores = describe(
    { peek: () => undefined, replace: (name, bytes) => (bytes ? kv.corrupt(name) : kv.remove(name)) },
    kv.names,
  )
  const groups = [
    describe(files, files.names),
    describe(backups, backups.names),
    describe(extents, extents.numbers, 'extent-'),
    stores,
  ]
  return groups.filter((group) => group.length > 0)
}

/** Most of an extent is padding, so the bit is near a byte that is not zero. */
function withFlippedBit(random: Seeded, bytes: Uint8Array): Uint8Array {
  const start = random.below(Math.max(1, bytes.findLastIndex(Boolean)))
  const used = bytes.findIndex((byte, at) => at >= start && byte !== 0)
  const at = Math.min(bytes.length - 1, Math.max(used, 0) + random.below(256))
  return bytes.length === 0 ? bytes : bytes.with(at, (bytes[at] as number) ^ (1 << random.below(8)))
}

export class Faults {
  readonly #context: RecoveryContext
  readonly #random: Seeded
  readonly #servers: readonly SimServer[]
  /** Oldest first. */
  readonly #copies: ReadonlyMap<SimServer, MachineCopy>[] = []

  constructor(context: RecoveryContext, servers: readonly SimServer[]) {
    this.#context = context
    this.#random = context.random.fork('faults')
    this.#servers = servers
  }

  /** Takes a snapshot of every directory, as a hypervisor does of running machines. */
  copyAll(): void {
    const copyOf = ({ data, disks }: SimServer): MachineCopy => ({
      data: data.copy(),
      disks: disks.map((disk) => disk.copy()),
    })
    this.#context.world.note('operator', `takes copy ${this.#copies.length}`)
    this.#copies.push(new Map(this.#servers.map((server) => [server, copyOf(server)])))
  }

  /** The machines that must be stopped for the fault. */
  victimsOf(kind: FaultKind): readonly SimServer[] {
    const all = this.#random.shuffle(this.#servers)
    if (kind.startsWith('revert') || kind === 'lose metadata') return all
    return all.slice(this.#random.below(all.length))
  }

  inject(kind: FaultKind, victims: readonly SimServer[]): void {
    const random = this.#random
    const copy = random.below(this.#copies.length)
    for (const server of victims) {
      if (kind === 'damage') this.#damage(server)
      else if (kind.startsWith('lose')) this.#lose(server)
      else if (kind === 'rollback') this.#rollBackAny(server)
      else this.#rollBack(server, copy, kind === 'clone' ? ['data', ...server.disks.keys()] : ['data'])
      if (kind === 'revert without backups') for (const { directory } of server.disks) directory.backups.wipe()
    }
  }

  #rollBackAny(server: SimServer): void {
    const random = this.#random
    const parts = random.shuffle([random.pick(['data', 'meta'] as const), ...server.disks.keys()])
    for (const part of parts.slice(random.below(parts.length)))
      this.#rollBack(server, random.below(this.#copies.length), [part])
  }

  /** A number names a disk. */
  #rollBack(server: SimServer, number: number, parts: readonly ('data' | 'meta' | number)[]): void {
    const copy = this.#copies[number]?.get(server) as MachineCopy
    for (const part of parts) {
      if (part === 'data') server.data.copyFrom(copy.data)
      else if (part === 'meta') server.data.at(part).copyFrom(copy.data.at(part))
      else server.disks[part]?.copyFrom(copy.disks[part] as ServerDisk)
    }
    const names = parts.map((part) => (typeof part === 'number' ? `disk${part + 1}` : part))
    this.#context.tell(`${names.join('+')} of ${server.name} back to copy ${number}`)
  }

  #lose({ name, data }: SimServer): void {
    const isWhole = this.#random.chance(0.25)
    for (const lost of isWhole ? data.names : ['meta']) data.at(lost).wipe()
    this.#context.tell(`${isWhole ? 'data' : 'meta'} of ${name} lost`)
  }

  #damage({ data, disks }: SimServer): void {
    const random = this.#random
    const directories = [...['.', 'security', 'meta'].map((name) => data.at(name)), random.pick(disks).directory]
    const file = random.pick(random.pick(directories.flatMap(filesOf)))
    const damage = random.pick(damages)
    const empty = new Uint8Array(0)
    file.replace(
      damage === 'remove' ? undefined : damage === 'empty' ? empty : withFlippedBit(random, file.bytes ?? empty),
    )
    this.#context.tell(`${damage} ${file.path}`)
  }
}
