/**
 * A simulated user of a volume session on two machines. It crashes and resumes, migrates, is replaced, and has its volume
 * restored. A resumed session must have every answered write, and a replaced one must store nothing.
 */

import { isStoreError, type StoreError } from '../../model/errors.ts'
import { beginSession, type BeginOptions, resumeSession } from '../../sdk/volumes/sessions/begin.ts'
import type { VolumeSession } from '../../sdk/volumes/sessions/session.ts'
import { volumeBytes, type VolumeLedger } from '../check/volume-ledger.ts'
import { SimSpoolFolder } from './spool-folder.ts'
import { StoreWorker, type StoreWorkerOptions } from './store-worker.ts'
import { backUpVolume, restoreVolume, type VolumeBackup } from './volume-backup.ts'
import { drawTuning } from './volume-client.ts'

export interface SessionCounts {
  /** Resumes with writes in the spool. */
  replays: number
  replacements: number
  migrations: number
  restores: number
}

/** What outlives the client's process. */
export class SessionMachines {
  readonly counts: SessionCounts = { replays: 0, replacements: 0, migrations: 0, restores: 0 }
  /** The folder of the machine that runs the user, and that of the other one. */
  own: SimSpoolFolder = new SimSpoolFolder()
  other: SimSpoolFolder = new SimSpoolFolder()
  /** What a crash may have interrupted. */
  phase: 'beginning' | 'using' | 'restoring' | 'restored' = 'beginning'
  backup: (VolumeBackup & { readonly flushed: number }) | undefined

  interruptions = 0

  move(): void {
    ;[this.own, this.other] = [this.other, this.own]
  }
}

export interface SessionClientOptions extends StoreWorkerOptions {
  readonly ledger: VolumeLedger
  readonly machines: SessionMachines
}

const interruptions = ['backup', 'restore', 'migration', 'replacement', 'resume'] as const

/** No simulated fault justifies these. */
const fatalCodes: readonly string[] = ['CORRUPT', 'NOT_FOUND', 'INVALID_ARGUMENT', 'FENCED']

/** A call has failed, so the client starts again from its folders. */
class Interrupted extends Error {}

export class SessionClient extends StoreWorker<SessionClientOptions> {
  readonly #open = new Map<SimSpoolFolder, VolumeSession>()

  constructor(options: SessionClientOptions) {
    super(options, drawTuning(options.random))
  }

  async run(): Promise<void> {
    for (let isOver = false; !isOver;) {
      try {
        const session = await this.#recover()
        while (!this.stopped && (await this.#step(session))) if (this.options.random.chance(0.2)) await this.pause()
        isOver = this.stopped && this.options.machines.phase === 'using'
      } catch (error) {
        if (!(error instanceof Interrupted)) throw error
        await this.pause()
      }
      // A replaced session may still run beside its successor.
      if (this.options.machines.phase !== 'beginning' || this.options.random.chance(0.3)) await this.#closeAll()
    }
    await this.store.close()
  }

  async #closeAll(): Promise<void> {
    for (const session of this.#open.values()) await session.close()
    this.#open.clear()
  }

  async #call<T>(what: string, call: () => Promise<T>): Promise<T> {
    const result = await this.attempt(what, call)
    if (!isStoreError(result)) return result
    if (fatalCodes.includes(result.code)) throw new Error(`session of ${this.options.ledger.name}, ${this.trouble}`)
    throw new Interrupted()
  }

  #resume(folder: SimSpoolFolder): VolumeSession | undefined {
    const { ledger, machines } = this.options
    if (this.#open.has(folder)) return this.#open.get(folder)
    const session = resumeSession(this.store.volumes, ledger.name, folder, { client: 'sim' })
    if (session?.isDirty) machines.counts.replays++
    if (session !== undefined) this.#open.set(folder, session)
    return session
  }

  async #begin(folder: SimSpoolFolder, options: Pick<BeginOptions, 'replaces' | 'incoming'>): Promise<VolumeSession> {
    await this.#open.get(folder)?.close()
    this.#open.delete(folder)
    folder.removeAll()
    const settings = { client: 'sim', machine: 'sim', waits: true, ...options }
    const session = await this.#call('begin', () =>
      beginSession(this.store.volumes, this.options.ledger.name, folder, settings),
    )
    this.#open.set(folder, session)
    return session
  }

  /** Finishes what was interrupted, and checks the whole volume. */
  async #recover(): Promise<VolumeSession> {
    const { ledger, machines, random } = this.options
    if (machines.phase === 'restoring' || machines.phase === 'restored') await this.#restore()
    const isNew = machines.phase === 'beginning'
    const replaces = this.#open.size === 0 && random.chance(0.1) ? 'silent' : 'any'
    const session = isNew ? await this.#begin(machines.own, { replaces }) : this.#resume(machines.own)
    if (session === undefined) throw new Error(`the session of ${ledger.name} has left its folder`)
    const bytes = await this.#call('read all', () => session.read(0, volumeBytes))
    if (!isNew) ledger.check('after a resume', 0, bytes, ledger.accepted)
    await this.#call('flush', () => session.flush())
    ledger.recover(bytes)
    const other = this.#resume(machines.other)
    if (other !== undefined) await (isNew ? this.#checkDead(other) : this.#detach(other))
    await other?.close()
    this.#open.delete(machines.other)
    machines.phase = 'using'
    return session
  }

  async #detach(other: VolumeSession): Promise<void> {
    const result = await this.attempt('detach', () => other.detach())
    if (!isStoreError(result)) return
    if (result.code !== 'FENCED') throw new Interrupted()
    // An interrupted detach may have taken effect.
    if (other.isDirty) throw new Error(`session of ${this.options.ledger.name}, ${this.trouble}`)
    other.forget()
  }

  async #checkDead(old: VolumeSession): Promise<void> {
    const { machines, ledger } = this.options
    const late = (): Promise<void> => old.write(0, new Uint8Array(512).fill(0xde)).then(() => old.flush())
    const result: StoreError | void = await this.attempt('write as a replaced session', late)
    if (!isStoreError(result)) throw new Error(`volume ${ledger.name}: a replaced session has flushed`)
    if (result.code !== 'FENCED') throw new Interrupted()
    old.forget()
    machines.counts.replacements++
  }

  /** The session may go on only if it still has every answered write. */
  async #restore(): Promise<void> {
    const { ledger, machines } = this.options
    const backup = machines.backup as NonNullable<SessionMachines['backup']>
    if (machines.phase === 'restoring') {
      await this.#call('restore', () => restoreVolume(this.store.volumes, ledger.name, backup))
      machines.phase = 'restored'
      machines.counts.restores++
    }
    const session = this.#resume(machines.own) as VolumeSession
    const read = await this.attempt('read after a restore', () => session.read(0, 1))
    if (isStoreError(read) && read.code !== 'FENCED') throw new Interrupted()
    if (isStoreError(read)) ledger.rewind(backup.flushed)
    machines.phase = isStoreError(read) ? 'beginning' : 'using'
    machines.backup = undefined
  }

  /** False if the client must start again from its folders. */
  async #step(session: VolumeSession): Promise<boolean> {
    const { ledger, machines, random } = this.options
    const dice = random.unit()
    const offset = random.below(random.chance(0.5) ? volumeBytes / 8 : volumeBytes)
    const length = Math.min(volumeBytes - offset, 1 + random.below(random.chance(0.9) ? 3000 : 40_000))
    if (dice < 0.6) {
      const bytes = dice < 0.08 ? new Uint8Array(length) : random.bytes(length)
      const write = ledger.begin(offset, bytes)
      await this.#call('write', () => (dice < 0.08 ? session.trim(offset, length) : session.write(offset, bytes)))
      ledger.accepted = write
    } else if (dice < 0.66) {
      await this.#call('flush', () => session.flush())
      ledger.noteFlushed(ledger.accepted)
    } else if (dice < 0.82) {
      ledger.check('read', offset, await this.#call('read', () => session.read(offset, length)), ledger.accepted)
    } else if (dice < 0.85) {
      const isFull = random.chance(0.3)
      machines.own.fits = (bytes) => (isFull && random.chance(0.3) ? random.below(bytes) : bytes)
    } else {
      await this.#interrupt()
      return false
    }
    return true
  }

  async #interrupt(): Promise<void> {
    const { ledger, machines, random } = this.options
    // They take turns, so that a short run has each.
    const kind = interruptions[machines.interruptions++ % interruptions.length]
    if (kind === 'migration') {
      const target = await this.#begin(machines.other, { replaces: 'any', incoming: true })
      if (random.chance(0.7)) {
        ledger.check('the target', 0, await this.#call('read', () => target.read(0, volumeBytes)), ledger.accepted)
      }
      // Otherwise the migration is cancelled.
      if (random.chance(0.7)) machines.move()
      machines.counts.migrations++
    } else if (kind === 'replacement') {
      machines.move()
      machines.phase = 'beginning'
    } else if (kind === 'restore' && machines.backup !== undefined) machines.phase = 'restoring'
    else if (kind === 'backup') {
      await this.#closeAll()
      const { flushed } = ledger
      const backup = await this.attempt('back up', () =>
        backUpVolume(this.store.volumes, ledger.name, `s${++ledger.snapshots}`),
      )
      if (!isStoreError(backup)) machines.backup = { ...backup, flushed }
      if (machines.backup !== undefined && random.chance(0.3)) machines.phase = 'restoring'
    }
  }
}
