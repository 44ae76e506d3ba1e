/**
 * The sessions of one machine, as NBD exports and for `volume attach` and `detach`. Connections neither begin nor end them.
 *
 * Invariant: an export name has its session's id, so the user of an old session never reaches a new one.
 */

import { setTimeout as delay } from 'node:timers/promises'
import { StoreError } from '../../model/errors.ts'
import type {
  BeginSessionOptions,
  EndedSession,
  EndSessionOptions,
  SessionControl,
  SessionInfo,
} from '../../model/gateways/volume-sessions.ts'
import { checkVolumeName, volumeLimits } from '../../model/volumes.ts'
import type { Log } from '../../ports/log.ts'
import type { Sample } from '../../ports/metrics.ts'
import type { SpoolFolders } from '../../ports/files.ts'
import type { Volumes } from '../../sdk/api/volume-types.ts'
import { beginSession, resumeSession } from '../../sdk/volumes/sessions/begin.ts'
import type { VolumeSession } from '../../sdk/volumes/sessions/session.ts'
import { type Attachment, atMost, type ExportFacts, type Exports, type Lease, Turns } from './exports.ts'
import { defaultLimits, type NbdLimits } from './limits.ts'

/** How long a forced detach, and that of a dead session, wait for the cluster. */
const forceMs = 5_000
const pollMs = 50

export interface SessionsSettings {
  readonly volumes: Volumes
  readonly log: Log
  readonly client: string
  readonly machine: string
  readonly folders: SpoolFolders
  readonly limits?: Partial<NbdLimits> | undefined
}

interface Kept {
  readonly session: VolumeSession
  connections: number
}

function exportNameOf({ name, identity }: VolumeSession): string {
  return `${name}/${identity.id}`
}

/** Throws NOT_FOUND for a name that no session can have. */
function volumeOf(exportName: string): string {
  const [, volume = ''] = /^(.*)\/[\da-f]{16}$/.exec(exportName) ?? []
  try {
    checkVolumeName(volume)
    return volume
  } catch {
    throw new StoreError('NOT_FOUND', 'this gateway serves only the exports that `holdfast volume attach` prints')
  }
}

function infoOf({ session, connections }: Kept): SessionInfo {
  const { name: volume, identity, size, state, spooledBytes } = session
  const { id, isReadOnly } = identity
  const reason = (session.failure ?? session.trouble)?.message ?? null
  return { volume, id, exportName: exportNameOf(session), size, isReadOnly, state, reason, connections, spooledBytes }
}

/** QEMU retries a refused export for its whole `reconnect-delay`, and aborts if the export has shrunk under a request. */
function endedExport(name: string): Attachment {
  const failure = new StoreError('FENCED', `the session ${name} has ended: attach the volume again`)
  const refuse = (): Promise<never> => Promise.reject(failure)
  const volume = { name, read: refuse, write: refuse, trim: refuse, flush: refuse, extents: refuse }
  return { volume, failure, size: volumeLimits.sizeMax, isReadOnly: false }
}

export class Sessions implements Exports, SessionControl {
  readonly #settings: SessionsSettings
  readonly #limits: NbdLimits
  readonly #kept = new Map<string, Kept>()
  readonly #turns = new Turns()
  /** The calls that run, each with its way to be cancelled. */
  readonly #calls = new Map<AbortController, Promise<unknown>>()
  readonly #closing = new Set<Promise<void>>()
  readonly #stopping = new AbortController()

  constructor(settings: SessionsSettings) {
    this.#settings = settings
    this.#limits = { ...defaultLimits, ...settings.limits }
  }

  resume(): void {
    const { volumes, folders, client } = this.#settings
    for (const name of folders.names()) {
      const session = resumeSession(volumes, name, folders.folder(name), { client })
      if (session !== undefined) this.#keep(session)
    }
  }

  begin(name: string, options: BeginSessionOptions = {}): Promise<SessionInfo & { isNew: boolean }> {
    const { volumes, folders, client, machine, log } = this.#settings
    return this.#inTurn(name, options.signal, async (signal) => {
      const kept = this.#kept.get(name)
      if (kept !== undefined) {
        await this.#untilSettled(kept.session, signal)
        if (!options.incoming && kept.session.failure === undefined)
          await kept.session.standAlone(options.force === true, signal)
        if (kept.session.state !== 'dead') return { ...infoOf(kept), isNew: false }
        await this.#discard(kept.session, signal)
      }
      const replaces = options.force ? 'any' : 'silent'
      const settings = { client, machine, replaces, incoming: options.incoming, waits: true, signal } as const
      const session = await beginSession(volumes, name, folders.folder(name), settings)
      const begun = this.#keep(session)
      log.info('volume session begun', { volume: name, session: session.identity.id })
      await this.#untilSettled(session, signal)
      return { ...infoOf(begun), isNew: true }
    })
  }

  end(name: string, { force = false, signal: given }: EndSessionOptions = {}): Promise<EndedSession | null> {
    return this.#inTurn(name, given, async (signal) => {
      const session = this.#kept.get(name)?.session
      if (session === undefined) return null
      const { id } = session.identity
      try {
        await session.detach({ signal, timeoutMs: force ? forceMs : undefined })
      } catch (error) {
        if (signal.aborted || (!force && session.state !== 'dead')) throw error
        session.giveUp()
        await this.#discard(session, signal)
        return { id, loss: session.isDirty ? (session.failure?.message ?? null) : null }
      }
      this.#close(session)
      return { id, loss: null }
    })
  }

  async list(): Promise<SessionInfo[]> {
    return [...this.#kept.values()].map(infoOf)
  }

  async names(): Promise<string[]> {
    return [...this.#kept.values()].map(({ session }) => exportNameOf(session))
  }

  async describe(name: string): Promise<ExportFacts> {
    return this.#find(name).attachment
  }

  async acquire(name: string): Promise<Lease> {
    const { kept = { connections: 0 }, attachment } = this.#find(name)
    kept.connections++
    return { attachment, release: async () => void kept.connections-- }
  }

  samples(): Sample[] {
    const sessions = [...this.#kept.values()].map(({ session }) => session)
    const dead = sessions.filter(({ state }) => state === 'dead')
    return [
      { name: 'holdfast_nbd_volumes', value: sessions.length - dead.length },
      { name: 'holdfast_nbd_volumes_with_lost_writes', value: dead.filter(({ isDirty }) => isDirty).length },
      { name: 'holdfast_nbd_unflushed_bytes', value: this.#dirtyBytes() },
    ]
  }

  /** Flushes, and keeps every session. Returns the volumes whose writes are only in the spool. */
  async stop(): Promise<string[]> {
    const reason = new StoreError('SHUTTING_DOWN', 'the NBD gateway is stopping')
    this.#stopping.abort(reason)
    for (const call of this.#calls.keys()) call.abort(reason)
    await Promise.allSettled(this.#calls.values())
    const sessions = [...this.#kept.values()].map(({ session }) => session)
    const unflushed = (): VolumeSession[] => sessions.filter(({ isDirty, state }) => isDirty && state !== 'dead')
    const flushed = Promise.allSettled(unflushed().map((session) => session.flush()))
    // A cluster that is short of space takes writes slowly.
    for (
      let before = Number.POSITIVE_INFINITY;
      this.#dirtyBytes() < before;
      await atMost(this.#limits.flushMs, flushed)
    )
      before = this.#dirtyBytes()
    const names = unflushed().map(({ name }) => name)
    await Promise.all([...sessions.map((session) => session.close()), ...this.#closing])
    return names.sort()
  }

  #dirtyBytes(): number {
    return [...this.#kept.values()].reduce((sum, { session }) => sum + session.dirtyBytes, 0)
  }

  #find(name: string): { readonly kept?: Kept; readonly attachment: Attachment } {
    const kept = this.#kept.get(volumeOf(name))
    if (kept === undefined || exportNameOf(kept.session) !== name) return { attachment: endedExport(name) }
    const { session } = kept
    const attachment = {
      volume: session,
      size: session.size,
      isReadOnly: session.identity.isReadOnly,
      get failure() {
        return session.failure
      },
    }
    return { kept, attachment }
  }

  #keep(session: VolumeSession): Kept {
    const kept = { session, connections: 0 }
    this.#kept.set(session.name, kept)
    const report = ({ message }: StoreError): void =>
      this.#settings.log.error('volume failed', { volume: session.name, reason: message, lostWrites: session.isDirty })
    session.failed.then(report).catch(() => undefined)
    return kept
  }

  /** Rejects with what the session waits for, unless that is an outage. */
  async #untilSettled(session: VolumeSession, signal: AbortSignal): Promise<void> {
    while (session.state === 'resuming') {
      const { trouble } = session
      if (trouble && (trouble.code === 'CORRUPT' || (!trouble.retryable && trouble.code !== 'CHANGED'))) throw trouble
      await delay(pollMs, undefined, { signal }).catch(() => Promise.reject(signal.reason as Error))
    }
  }

  /** If the head cannot be changed now, the next attach replaces the silent session. */
  async #discard(session: VolumeSession, signal: AbortSignal): Promise<void> {
    await session.leave({ signal, timeoutMs: forceMs }).catch(() => undefined)
    session.forget()
    this.#close(session)
  }

  /** Closing frees overwritten space and may take seconds, so only a stop waits for it. */
  #close(session: VolumeSession): void {
    this.#kept.delete(session.name)
    this.#settings.log.info('volume session ended', { volume: session.name, session: session.identity.id })
    const closing: Promise<void> = session
      .close({ signal: this.#stopping.signal })
      .catch(() => undefined)
      .finally(() => this.#closing.delete(closing))
    this.#closing.add(closing)
  }

  /** The calls for one volume never overlap. */
  async #inTurn<T>(
    name: string,
    given: AbortSignal | undefined,
    work: (signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    checkVolumeName(name)
    this.#stopping.signal.throwIfAborted()
    const call = new AbortController()
    const cancel = (): void => call.abort(new StoreError('CANCELLED', `the call for volume ${name} was cancelled`))
    if (given?.aborted) cancel()
    given?.addEventListener('abort', cancel)
    const result = this.#turns.run(name, () => {
      call.signal.throwIfAborted()
      return work(call.signal)
    })
    this.#calls.set(call, result)
    try {
      return await result
    } catch (error) {
      throw call.signal.aborted ? call.signal.reason : error
    } finally {
      given?.removeEventListener('abort', cancel)
      this.#calls.delete(call)
    }
  }
}
