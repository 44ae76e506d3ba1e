/** Validates storage node heartbeats: limits sizes, checks enumerations, and sanitizes text for display. */

import type { SpeedFigures } from '../../../core/health/slow.ts'
import type { ClientLoad } from '../../../core/repair/budget.ts'
import { type DriveReport, smartStateOf } from '../../../model/drives/drive.ts'
import type { DiskNumber } from '../../../model/ids.ts'
import type { ScrubStatus } from '../../../model/disks/scrub.ts'
import { type DiskState, diskStates, scrubStates } from '../../../model/states.ts'
import { nameOf, safeCounter } from '../../../wire/checks.ts'
import type { holdfast } from '../../../wire/messages.ts'

/** A disk's report, sent at registration and with every heartbeat. */
export interface DiskFacts {
  readonly state: DiskState
  readonly capacityBytes: number
  readonly usedBytes: number
  readonly freeForNewBytes: number
  readonly compactableBytes: number
  readonly headroomBytes: number
  readonly chunks: number
  /** The reason for `state`. */
  readonly reason: string
  /** The index is damaged, and a node restart rebuilds it. */
  readonly restartRepairs: boolean
  /** A node restart loses the data of files that were removed while they were open. */
  readonly holdsRemovedFiles: boolean
  /** 0 if unknown. */
  readonly sinceSuccessMs: number
  readonly speed: SpeedFigures
}

/** A validated heartbeat. */
export interface HeartbeatFacts {
  readonly inflightBytes: number
  readonly disks: readonly (DiskFacts & {
    readonly number: DiskNumber
    readonly generation: number
    /** Undefined from a node that does not scrub. */
    readonly scrub: ScrubStatus | undefined
    /** Increases when the disk may have lost chunks that it cannot identify. */
    readonly unnamedLosses: number
    /** The part of `usedBytes` that is chunk data. */
    readonly liveBytes: number
    /** Empty when it is not known. */
    readonly filesystem: string
    readonly path: string
    readonly drive: DriveReport
  })[]
  readonly corrupt: readonly { readonly chunk: number; readonly disk: DiskNumber; readonly finding: string }[]
  /** Directories that the node could not open. */
  readonly faults: readonly { readonly path: string; readonly reason: string }[]
  /** The disk list is final: no disk is still opening. */
  readonly complete: boolean
  /** A disk is present, but is still being opened. */
  readonly opening: boolean
  /** Id of the node's machine. Empty from an older node. */
  readonly machine: string
  /** The result of the operator's health command, if one is configured. */
  readonly check: NodeCheck | undefined
  /** Client load since the last heartbeat. Undefined if the node does not measure it. */
  readonly clients: ClientFacts | undefined
}

export interface ClientFacts extends ClientLoad {
  readonly putBytes: number
  readonly getBytes: number
  readonly failures: number
  /** Processor time of the node's process since the last heartbeat. */
  readonly cpuMs: number
}

/** The result of a health command. `reason` is empty on success. */
export interface NodeCheck {
  readonly suspect: boolean
  readonly reason: string
}

export const disksPerNodeMax = 256
const findingBytesMax = 500
const reasonBytesMax = 300
const notesMax = 16

/** `known`: the node's disks in registration order, undefined for removed ones. Throws INVALID_ARGUMENT. */
export function heartbeatFacts(
  known: readonly ({ readonly number: DiskNumber; readonly generation: number } | undefined)[],
  heartbeat: holdfast.v1.Heartbeat,
): HeartbeatFacts {
  const disks: HeartbeatFacts['disks'][number][] = []
  for (const [index, report] of heartbeat.disks.entries()) {
    const disk = known[index]
    if (disk === undefined) continue
    disks.push({
      number: disk.number,
      generation: disk.generation,
      ...diskFacts(report),
      scrub: scrubFacts(report.scrub),
      unnamedLosses: safeCounter(report.unnamedLosses, 'unnamed_losses'),
      liveBytes: liveBytes(report),
      filesystem: oneLine(report.filesystem),
      path: oneLine(report.path),
      drive: {
        serial: oneLine(report.serial),
        driveId: oneLine(report.driveId),
        smart: smartStateOf(report.smart),
        smartReason: oneLine(report.smartReason),
      },
    })
  }
  const own = new Set(known.map((disk) => disk?.number))
  const corrupt = heartbeat.corrupt
    .filter((found) => own.has(found.disk) && Number.isSafeInteger(found.chunk) && found.chunk > 0)
    .map((found) => ({ chunk: found.chunk, disk: found.disk, finding: cut(found.finding, findingBytesMax) }))
  const faults = heartbeat.faults
    .slice(0, disksPerNodeMax)
    .map(({ path, reason }) => ({ path: oneLine(path), reason: oneLine(reason) }))
  const inflightBytes = safeCounter(heartbeat.inflightBytes, 'inflight_bytes')
  const { check: reported } = heartbeat
  const check = reported ? { suspect: reported.suspect, reason: oneLine(reported.reason) } : undefined
  const { complete, opening } = heartbeat
  const machine = oneLine(heartbeat.machine)
  return {
    inflightBytes,
    disks,
    corrupt,
    faults,
    complete,
    opening,
    machine,
    check,
    clients: clientLoad(heartbeat.clients),
  }
}

/** If a node does not report live bytes, all its used bytes count as chunk data. */
function liveBytes({ liveBytes: reported, chunks, usedBytes }: holdfast.v1.DiskReport): number {
  return reported === 0 && chunks > 0 ? safeCounter(usedBytes, 'used_bytes') : safeCounter(reported, 'live_bytes')
}

function clientLoad(load: holdfast.v1.ClientLoad | null | undefined): ClientFacts | undefined {
  if (load === null || load === undefined) return undefined
  return {
    puts: safeCounter(load.puts, 'clients.puts'),
    putMs: safeCounter(load.putUs, 'clients.put_us') / 1000,
    gets: safeCounter(load.gets, 'clients.gets'),
    getMs: safeCounter(load.getUs, 'clients.get_us') / 1000,
    putBytes: safeCounter(load.putBytes, 'clients.put_bytes'),
    getBytes: safeCounter(load.getBytes, 'clients.get_bytes'),
    failures: safeCounter(load.failures, 'clients.failures'),
    cpuMs: safeCounter(load.cpuUs, 'clients.cpu_us') / 1000,
  }
}

/** Truncates without splitting a surrogate pair, which would make the enclosing reply undecodable. */
function cut(text: string, lengthMax: number): string {
  return text.slice(0, lengthMax).toWellFormed()
}

/** Sanitizes a node's text for display. */
export function oneLine(text: string): string {
  return cut(text, reasonBytesMax).replace(/[\p{Cc}\p{Cf}]/gu, ' ')
}

/** A node of release 0.6 or older reports removed files only in this reason. It gives another once they are written back. */
const olderRemovedFiles = /(was|were) removed or replaced/

/** Throws INVALID_ARGUMENT. */
export function diskFacts(report: holdfast.v1.DiskReport): DiskFacts {
  return {
    state: nameOf(report.state, diskStates, 'state'),
    capacityBytes: safeCounter(report.capacityBytes, 'capacity_bytes'),
    usedBytes: safeCounter(report.usedBytes, 'used_bytes'),
    freeForNewBytes: safeCounter(report.freeForNewBytes, 'free_for_new_bytes'),
    compactableBytes: safeCounter(report.compactableBytes, 'compactable_bytes'),
    headroomBytes: safeCounter(report.headroomBytes, 'headroom_bytes'),
    chunks: safeCounter(report.chunks, 'chunks'),
    reason: oneLine(report.reason),
    restartRepairs: report.restartMends,
    holdsRemovedFiles: report.holdsRemovedFiles ?? olderRemovedFiles.test(report.reason),
    sinceSuccessMs: safeCounter(report.sinceSuccessMs, 'since_success_ms'),
    speed: {
      syncMs: safeCounter(report.syncUs, 'sync_us') / 1000,
      readMs: safeCounter(report.readUs, 'read_us') / 1000,
      syncBusyMs: safeCounter(report.syncBusyUs, 'sync_busy_us') / 1000,
      readBusyMs: safeCounter(report.readBusyUs, 'read_busy_us') / 1000,
    },
  }
}

function scrubFacts(report: holdfast.v1.ScrubReport | null | undefined): ScrubStatus | undefined {
  if (report === null || report === undefined) return undefined
  return {
    state: nameOf(report.state, scrubStates, 'scrub.state'),
    pass: safeCounter(report.pass, 'scrub.pass'),
    scannedBytes: safeCounter(report.scannedBytes, 'scrub.scanned_bytes'),
    totalBytes: safeCounter(report.totalBytes, 'scrub.total_bytes'),
    bytesPerSecond: safeCounter(report.bytesPerSecond, 'scrub.bytes_per_second'),
    debtSeconds: safeCounter(report.debtSeconds, 'scrub.debt_seconds'),
    startedMs: safeCounter(report.startedMs, 'scrub.started_ms'),
    finishedMs: safeCounter(report.finishedMs, 'scrub.finished_ms'),
    findings: safeCounter(report.findings, 'scrub.findings'),
    healed: safeCounter(report.healed, 'scrub.healed'),
    suspects: safeCounter(report.suspects, 'scrub.suspects'),
    direct: report.direct,
    notes: report.notes.slice(0, notesMax).map((note) => cut(note, findingBytesMax)),
  }
}
