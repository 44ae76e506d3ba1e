/**
 * The two records of a volume, stored as JSON in the metadata of empty objects. They need no space on storage nodes, so
 * a volume can be attached and deleted while the disks are full.
 */

import { StoreError } from '../../model/errors.ts'
import { type WriteConcern, writeConcerns } from '../../model/states.ts'
import { type AttachMode, attachModes, volumeLimits, type VolumeState, volumeStates } from '../../model/volumes.ts'
import { extentBytesMax } from './extents.ts'

export const volumeFormat = 1
/** How long a hold lasts unless it is renewed. */
export const holdMs = 30_000

/** Asks the writer to delete nothing, because the volume's objects are being copied. */
export interface Hold {
  readonly id: string
  readonly untilMs: number
}

export interface SessionName {
  readonly id: string
  readonly machine: string
}

/** Who has the volume. Older clients keep the fields that they do not know, unless they take the volume over. */
export interface Attachment {
  readonly client: string
  readonly mode: AttachMode
  readonly sinceMs: number
  /** From cluster version 7. `isClean` says that it has taken no write since a migration gave it the volume. */
  readonly session?: SessionName & {
    readonly isClean?: boolean
    /** Its gateway is a plain `holdfast nbd`, and not that of `volume attach`. */
    readonly isPlain?: boolean
  }
  /** The other session of a migration. It counts up `beats` to show that it is alive. */
  readonly standby?: SessionName & { readonly beats: number; readonly isAsking: boolean }
}

/** Changes rarely. Any client may change it, on condition of its version. */
export interface Head {
  readonly format: number
  /** Random. It tells the volume from an earlier one of the same name. */
  readonly id: string
  readonly size: number
  readonly regionBytes: number
  readonly state: VolumeState
  readonly readOnly: boolean
  readonly createdMs: number
  readonly replicas: number
  readonly write: WriteConcern
  readonly source: string | null
  /** The random token of the only client that may commit. It stays after a detach, so that the client can free space. */
  readonly writer: string
  readonly attachment: Attachment | null
  readonly holds: readonly Hold[]
  /** These four need cluster version 7. An expiring snapshot has the schedule that its volume had. */
  readonly schedule?: { readonly everyMs: number; readonly keepMs: number; readonly sinceMs: number } | undefined
  /** Of an expiring snapshot: how long it stays after its last commit. */
  readonly keepMs?: number | undefined
  /** In the state `creating`: the snapshot that the volume is rolled back to, and the one with its earlier content. */
  readonly rollback?: { readonly to: string; readonly saved: string | null } | undefined
  /** In the state `deleting`: the snapshot that keeps the volume. */
  readonly keptAs?: string | undefined
}

/** Replaced by every commit of the writer, on condition of its version. A change of the head raises that version too. */
export interface FenceRecord {
  readonly commits: number
  /** Totals of the layers and log records. */
  readonly objects: number
  readonly bytes: number
  /** From cluster version 7: the code of the error for which the writer's requests fail or wait. */
  readonly obstacle?: string
}

export const emptyFence: FenceRecord = { commits: 0, objects: 0, bytes: 0 }

/** A hold from a clock that is far ahead is ignored. That is safe: a copy fails if its source is deleted. */
export function activeHolds({ holds }: Head, wallMs: number): Hold[] {
  return holds.filter(({ untilMs }) => untilMs > wallMs && untilMs < wallMs + 2 * holdMs)
}

function parse<T>(key: string, text: string, isValid: (record: Partial<T>) => boolean): T {
  let record: unknown
  try {
    record = JSON.parse(text)
  } catch {
    record = undefined
  }
  if (typeof record === 'object' && record !== null && isValid(record)) return record as T
  throw new StoreError('CORRUPT', `volume record ${key} is malformed: remove the volume`)
}

const isCount = (value: unknown): boolean => Number.isSafeInteger(value) && (value as number) >= 0

const isText = (value: unknown): boolean => typeof value === 'string'
/** Within the range of a `Date`. */
const isTime = (value: unknown): boolean => typeof value === 'number' && Math.abs(value) <= 8.64e15
/** A request visits every region of its range. */
const regionsMax = 2 ** 20

function hasGeometry({ size = 0, regionBytes = 0 }: Partial<Head>): boolean {
  return size <= volumeLimits.sizeMax && regionBytes <= extentBytesMax && size / regionBytes <= regionsMax
}

function isAttachment(value: Partial<Head>['attachment']): boolean {
  const isSession = (one: Partial<SessionName> | undefined): boolean =>
    one === undefined || (isText(one?.id) && isText(one.machine))
  return (
    isText(value?.client) &&
    attachModes.some((mode) => mode === value?.mode) &&
    isTime(value?.sinceMs) &&
    [value?.session, value?.standby].every(isSession)
  )
}

function hasHistory({ schedule, keepMs = 0, rollback, keptAs = '' }: Partial<Head>): boolean {
  const periods = schedule ? [schedule.everyMs, schedule.keepMs] : []
  const isRollback = !rollback || (isText(rollback.to) && isText(rollback.saved ?? ''))
  const isSchedule = periods.every((ms) => isCount(ms) && ms > 0) && (!schedule || isTime(schedule.sinceMs))
  return isSchedule && isRollback && isCount(keepMs) && keepMs < 2 ** 42 && isText(keptAs)
}

/** Throws CORRUPT or INCOMPATIBLE_VERSION. */
export function parseHead(key: string, text: string): Head {
  return parse<Head>(key, text, (head) => {
    if (typeof head.format === 'number' && head.format > volumeFormat) {
      throw new StoreError('INCOMPATIBLE_VERSION', `volume record ${key} has a newer format: update this client`)
    }
    return (
      [head.format, head.size, head.regionBytes, head.replicas].every((count) => isCount(count) && count !== 0) &&
      volumeStates.some((state) => state === head.state) &&
      writeConcerns.some((write) => write === head.write) &&
      hasGeometry(head) &&
      hasHistory(head) &&
      [head.id, head.writer].every(isText) &&
      typeof head.readOnly === 'boolean' &&
      isTime(head.createdMs) &&
      (head.source === null || isText(head.source)) &&
      (head.attachment === null || isAttachment(head.attachment)) &&
      Array.isArray(head.holds) &&
      head.holds.every((hold: Partial<Hold> | null) => isText(hold?.id) && isTime(hold?.untilMs))
    )
  })
}

export function parseFence(key: string, text: string): FenceRecord {
  return parse<FenceRecord>(key, text, ({ commits, objects, bytes }) => [commits, objects, bytes].every(isCount))
}
