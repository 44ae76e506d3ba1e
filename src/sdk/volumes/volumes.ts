/** `store.volumes`: checks the arguments of each call, and keeps the volumes that the client has open. */

import { StoreError } from '../../model/errors.ts'
import type { WriteConcern } from '../../model/states.ts'
import {
  attachModes,
  checkNewVolumeName,
  checkSchedule,
  checkVolumeName,
  expiringKinds,
  volumeLimits,
} from '../../model/volumes.ts'
import type { CallLimits } from '../api/call-limits.ts'
import type { OpenVolumeOptions, Volume, VolumeEntry, VolumeHistory, Volumes } from '../api/volume-types.ts'
import { ByteBudget } from '../call/byte-budget.ts'
import { within } from '../call/scope.ts'
import { checkRecord, checkText, checkWholeNumber } from '../call/shapes.ts'
import { checkedWrite } from '../call/validate.ts'
import { attach } from './attach.ts'
import { ReadCache } from './cache/read-cache.ts'
import { IndexCache } from './engine/layers.ts'
import { Shortage } from './engine/shortage.ts'
import type { EngineEnv } from './engine/state.ts'
import { defaultTuning, type VolumeTuning } from './engine/tuning.ts'
import { WriteBuffer } from './engine/write-buffer.ts'
import { changeHead, checkReady, entryOf, readRecords } from './heads.ts'
import { copyVolume, createVolume } from './lifecycle.ts'
import type { VolumeEnv } from './object-port.ts'
import { releaseVolume } from './sessions/release.ts'
import { listExpiring } from './snapshots/expiring.ts'
import { removeVolume } from './snapshots/removal.ts'
import { rollBack } from './snapshots/rollback.ts'
import { setSchedule, takeScheduled } from './snapshots/schedule.ts'
import { listVolumes } from './unreadable.ts'

export interface VolumesOptions {
  /** The write concern of new volumes that name none. */
  readonly write?: WriteConcern | undefined
  readonly tuning?: Partial<VolumeTuning> | undefined
}

export interface VolumeClient {
  readonly volumes: Volumes
  /** Closes the open volumes. One that cannot be flushed within `timeoutMs` stays marked as attached. */
  close(timeoutMs: number): Promise<void>
}

const engines = new WeakMap<Volumes, EngineEnv>()

/** For sessions, which share a client's memory and caches, but are no part of its public interface. */
export function engineOf(volumes: Volumes): EngineEnv {
  return engines.get(volumes) ?? refuse('these volumes are not those of a client')
}

function refuse(message: string): never {
  throw new StoreError('INVALID_ARGUMENT', message)
}

function checkName(name: unknown, check: (name: string) => void = checkVolumeName): void {
  checkText(name, 'the volume name')
  check(name)
}

function checkSize(size: unknown): void {
  checkWholeNumber(size, 'the size')
  if (size < 1 || size > volumeLimits.sizeMax) refuse(`a volume cannot have ${size} bytes: use 1 byte to 64 TiB`)
}

function checkOpenOptions({ mode, client = '', onLostFlush }: OpenVolumeOptions): void {
  if (onLostFlush !== undefined && (typeof onLostFlush !== 'function' || mode !== 'read-only'))
    refuse('onLostFlush must be a function, and needs the mode read-only')
  if (mode !== undefined && !attachModes.includes(mode)) {
    refuse(`mode ${JSON.stringify(mode)} is unknown: use ${attachModes.join(', ')}`)
  }
  checkText(client, 'the client')
  if (client.length > volumeLimits.clientCharsMax)
    refuse(`the client has over ${volumeLimits.clientCharsMax} characters`)
}

/** Whatever the list shows can be deleted, even if no volume may have its name. */
async function checkDeletedName({ objects }: EngineEnv, name: string, signal: AbortSignal): Promise<void> {
  try {
    checkVolumeName(name)
  } catch (error) {
    if (!(await objects.names(signal).catch((): string[] => [])).includes(name)) throw error
  }
}

async function resize(env: EngineEnv, name: string, size: number, signal: AbortSignal): Promise<VolumeEntry> {
  const resized = await changeHead(env, name, signal, (records) => {
    const { head } = records
    checkReady(records)
    if (head.readOnly) {
      throw new StoreError('CONDITION_FAILED', `snapshot ${name} is read-only`, { details: { reason: 'read-only' } })
    }
    if (size < head.size) refuse(`volume ${name} has ${head.size} bytes and cannot shrink to ${size}`)
    return size === head.size ? undefined : { size }
  })
  return entryOf(resized)
}

function engineEnv(base: VolumeEnv, tuning: VolumeTuning): EngineEnv {
  return {
    ...base,
    tuning,
    sum: (bytes, out, at) => base.hasher.sumInto(bytes, out, at),
    buffer: new WriteBuffer(tuning.memoryBytes),
    shortage: new Shortage(base.clock, tuning),
    cache: new IndexCache(tuning.indexCacheBytes),
    dataCache: new ReadCache(tuning.dataCacheBytes),
    sumCache: new ReadCache(tuning.sumCacheBytes),
    // Two full layers with their indexes.
    mergeMemory: new ByteBudget(2.25 * tuning.spillBytes),
  }
}

type Call = <T>(options: CallLimits, doing: string, work: (signal: AbortSignal) => Promise<T>) => Promise<T>

function historyCalls(env: EngineEnv, call: Call): VolumeHistory {
  return {
    remove: async (name, options = {}) => {
      checkText(name, 'the volume name')
      return call(options, 'delete a volume', async (signal) => {
        await checkDeletedName(env, name, signal)
        return removeVolume(env, name, options, signal)
      })
    },
    rollback: async (snapshot, options = {}) => {
      checkName(snapshot)
      if (!snapshot.includes('@')) refuse(`${snapshot} is not a snapshot: write VOLUME@SNAPSHOT`)
      return call(options, 'roll a volume back', (signal) => rollBack(env, snapshot, options.force === true, signal))
    },
    schedule: async (name, schedule, options = {}) => {
      checkName(name, checkNewVolumeName)
      if (schedule !== null) {
        checkRecord(schedule as unknown, 'the schedule')
        checkSchedule(schedule)
      }
      return call(options, 'set the schedule of a volume', (signal) => setSchedule(env, name, schedule, signal))
    },
    takeScheduled: async (name, options = {}) => {
      checkName(name, checkNewVolumeName)
      return call(options, 'snapshot a volume', (signal) => takeScheduled(env, name, signal))
    },
    expiring: (options = {}) =>
      call(options, 'list snapshots', (signal) => {
        const { volume, kind } = options
        if (volume !== undefined) checkName(volume, checkNewVolumeName)
        if (kind !== undefined && !expiringKinds.includes(kind))
          refuse(`the kind is unknown: use ${expiringKinds.join(', ')}`)
        return listExpiring(env, options, signal)
      }),
  }
}

export function createVolumes(base: VolumeEnv, { write, tuning }: VolumesOptions = {}): VolumeClient {
  const env = engineEnv(base, { ...defaultTuning, ...tuning })
  const opened = new Set<Volume>()
  const call = async <T>(options: CallLimits, doing: string, work: (signal: AbortSignal) => Promise<T>): Promise<T> => {
    checkRecord(options, `the options to ${doing}`)
    return within(env.clock, options, doing, async (signal) => {
      await env.objects.checkVersion(signal)
      return work(signal)
    })
  }
  const history = historyCalls(env, call)
  const volumes: Volumes = {
    ...history,
    create: async (name, options) => {
      checkName(name, checkNewVolumeName)
      checkSize(options?.size)
      const { copies: replicas, concern } = checkedWrite(options, write)
      const settings = { size: options.size, replicas, write: concern, fill: options.fill }
      return entryOf(await call(options, 'create a volume', (signal) => createVolume(env, name, settings, signal)))
    },
    list: (options = {}) => call(options, 'list volumes', (signal) => listVolumes(env, signal)),
    info: async (name, options = {}) => {
      checkName(name)
      return entryOf(await call(options, 'describe a volume', (signal) => readRecords(env, name, signal)))
    },
    resize: async (name, size, options = {}) => {
      checkName(name)
      checkSize(size)
      return call(options, 'resize a volume', (signal) => resize(env, name, size, signal))
    },
    snapshot: async (from, snapshot, options = {}) => {
      checkName(from, checkNewVolumeName)
      checkName(snapshot, (part) => checkNewVolumeName(part, 'snapshot'))
      const copy = { from, name: `${from}@${snapshot}`, readOnly: true }
      return entryOf(await call(options, 'snapshot a volume', (signal) => copyVolume(env, copy, signal)))
    },
    clone: async (from, name, options = {}) => {
      checkName(from)
      checkName(name, checkNewVolumeName)
      const copy = { from, name, readOnly: false }
      return entryOf(await call(options, 'clone a volume', (signal) => copyVolume(env, copy, signal)))
    },
    delete: async (name, options) => void (await history.remove(name, options)),
    release: async (name, options = {}) => {
      checkName(name)
      return call(options, 'release a volume', (signal) => releaseVolume(env, name, signal))
    },
    open: async (name, options = {}) => {
      checkName(name)
      checkOpenOptions(options ?? {})
      const volume = await call(options, 'open a volume', (signal) => attach(env, name, options, signal))
      opened.add(volume)
      volume.onEnd(() => opened.delete(volume))
      return volume
    },
  }
  engines.set(volumes, env)
  return {
    volumes,
    close: async (timeoutMs) => void (await Promise.allSettled([...opened].map((one) => one.close({ timeoutMs })))),
  }
}
