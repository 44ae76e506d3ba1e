/**
 * `holdfast storage inspect`, `rebuild-index` and `rebuild-identity`: offline tools for one disk.
 *
 * Inspection never writes to the disk (src/drivers/fs/disk-reader.ts). Exit codes: 0 intact; 6 damaged, or rebuilt with
 * losses; 3 no disk found; 1 locked, newer format or unreadable.
 */

import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { toHex } from '../../base/bytes.ts'
import { diskFormat } from '../../core/chunk/identity.ts'
import { createNodeClock } from '../../drivers/system/clock.ts'
import { openIndexShadow, readExtentFiles } from '../../drivers/fs/disk-reader.ts'
import { createNodeEntropy } from '../../drivers/system/entropy.ts'
import { hasRenamedExtents } from '../../drivers/fs/extent-names.ts'
import { openExtentFiles } from '../../drivers/fs/extents.ts'
import { createFiles } from '../../drivers/fs/files.ts'
import { fileError, systemCode } from '../../model/disks/file-errors.ts'
import { createXxHasher } from '../../drivers/system/hasher.ts'
import { createLevelFactory } from '../../drivers/leveldb/kv.ts'
import { createJsonLog } from '../../drivers/telemetry/log-json.ts'
import { createTextMetrics } from '../../drivers/telemetry/metrics-text.ts'
import { plural, showBytes, table } from '../../cli/format.ts'
import { StoreError } from '../../model/errors.ts'
import { formatChunkId, isHexId, isNodeId, parseChunkId } from '../../model/ids.ts'
import { quote } from '../../model/names.ts'
import { diskIdentityCopyName, diskIdentityName } from '../../model/identity-names.ts'
import { nextIndexName } from '../../storage/engine/index/state.ts'
import { type DiskInspection, inspectDisk } from '../../storage/engine/inspect/inspect.ts'
import { type ChunkInspection, inspectChunk } from '../../storage/engine/inspect/chunk.ts'
import { rebuildIndex, type RebuildReport } from '../../storage/engine/recovery/rebuild.ts'
import { rebuildIdentity } from '../../storage/engine/recovery/rebuild-identity.ts'
import { giveToOwner } from '../node/disk-directory.ts'

/** Extent size for rebuilding a disk that has no extent. The new extent holds only damage records. */
const extentBytesSpare = 16 * 1024 * 1024

export interface InspectFlags {
  /** False: payloads are not read. */
  readonly payload?: boolean
  readonly chunk?: string
  readonly json?: boolean
}

export interface RebuildFlags {
  /** Rebuild even if that loses chunks that only the index has, because the log has no space for them. */
  readonly yes?: boolean
  readonly json?: boolean
}

export interface IdentityFlags {
  readonly cluster: string
  readonly node: string
  readonly json?: boolean
}

type Print = (text: string) => void

/** Resolves a disk directory, even one without its identity file. Throws NOT_FOUND if it holds no disk. */
async function diskDirectory(dir: string): Promise<string> {
  const path = resolve(dir)
  if ([diskIdentityName, diskIdentityCopyName].some((name) => existsSync(join(path, name)))) return path
  const extents = await readExtentFiles(path)
    .list()
    .catch((error: unknown): number[] => {
      if (['ENOENT', 'ENOTDIR'].includes(systemCode(error) ?? '')) return []
      throw fileError(error, `read ${path}`)
    })
  if (extents.length > 0) return path
  throw noDisk(path)
}

function noDisk(path: string): StoreError {
  return new StoreError('NOT_FOUND', `${quote(path)} is not a storage node disk: give the directory of one disk`)
}

function showChunk({ id, state, record, finding }: ChunkInspection): string {
  const rows = [
    ['chunk', formatChunkId(id)],
    ['state', finding === undefined ? state : `${state}, damaged: ${finding}`],
  ]
  if (record !== undefined) {
    const { location, length, lease, root } = record
    rows.push(['bytes', `${length}, root ${toHex(root)}, lease ${lease}`])
    rows.push(['location', `extent ${location.extent}, group ${location.group}, payload ${location.payload}`])
  }
  return table([], rows)
}

function chunkJson({ id, state, record, finding }: ChunkInspection): string {
  const { length, lease, location, root } = record ?? {}
  return JSON.stringify({
    chunk: formatChunkId(id),
    state,
    finding,
    length,
    lease,
    root: root === undefined ? undefined : toHex(root),
    location,
  })
}

function showExtents({ extents }: DiskInspection): string {
  const header = [
    'extent',
    'size',
    'state',
    'header',
    'groups',
    'puts',
    'deletes',
    'quarantines',
    'live',
    'kept',
    'dead',
    'damage',
    'torn',
  ]
  const rows = extents.map((one) => [
    String(one.extent),
    showBytes(one.bytes),
    one.state,
    one.header,
    ...[one.groups, one.puts, one.deletes, one.quarantines].map(String),
    ...[one.liveBytes, one.quarantinedBytes, one.deadBytes].map(showBytes),
    String(one.damage),
    String(one.torn),
  ])
  return table(header, rows, header.slice(4))
}

function ownerOf(identity: DiskInspection['identity']): string {
  if (identity === undefined) return 'not known'
  const { nodeId, clusterId = 'none', clusterIncarnation } = identity
  const owner = nodeId === undefined ? 'no node yet' : `node ${nodeId}`
  return `${owner}, cluster ${clusterId}, incarnation ${clusterIncarnation}`
}

const startTexts = {
  'nothing to do': 'nothing to do',
  replay: 'replays the log into the index',
  rebuild: 'rebuilds the index from the log',
  'report losses': 'reports what is lost',
  refused: 'does not open the disk',
} as const

function showDisk(found: DiskInspection, indexFiles: string, payload: boolean): string {
  const { identity, checkpoint, chunks } = found
  const place = checkpoint === undefined ? 'none' : `extent ${checkpoint.extent}, offset ${checkpoint.offset}`
  const stop = checkpoint === undefined ? '' : checkpoint.clean ? ', clean shutdown' : ', unclean shutdown'
  const rows = [
    ['disk', identity?.diskId ?? 'not known'],
    ['owner', ownerOf(identity)],
    ['format', String(identity?.format ?? 1)],
    ['checkpoint', place + stop],
    ['next start', startTexts[found.start] + (found.startReason === '' ? '' : `: ${found.startReason}`)],
    ['index', indexFiles],
    [
      'chunks',
      `${chunks.inIndex} in the index, ${chunks.verified} ${payload ? 'verified' : 'small ones verified'}, ${chunks.corrupt} corrupt`,
    ],
    ['quarantined', showBytes(chunks.quarantined)],
    ['log', `${plural(chunks.toReplay, 'group')} after the checkpoint`],
    ['in index, not in log', String(chunks.inIndexNotInLog)],
    ['in log, not in index', `${chunks.inLogNotInIndex} (deleted, or lost when the verdict says so)`],
  ]
  const lines = [table([], rows), '', showExtents(found), '']
  for (const note of found.notes) lines.push(`note: ${note}`)
  for (const finding of found.findings) lines.push(`damage: ${finding}`)
  lines.push(verdictOf(found))
  return lines.join('\n')
}

function verdictOf({ sound, findingsCount, advice }: DiskInspection): string {
  return `${sound ? 'sound' : `damaged: ${plural(findingsCount, 'finding')}`}; to do: ${advice}`
}

/**
 * Reports on the disk in `dir`. Throws CORRUPT after the report if the disk is damaged. Throws NOT_FOUND, LOCKED,
 * INCOMPATIBLE_VERSION, IO or USAGE if it cannot be inspected.
 */
export async function runInspect(dir: string, flags: InspectFlags, print: Print): Promise<void> {
  const { payload = true, json = false } = flags
  const chunk = flags.chunk === undefined ? undefined : parseChunkId(flags.chunk)
  if (flags.chunk !== undefined && chunk === undefined)
    throw new StoreError('USAGE', `--chunk ${quote(flags.chunk)} is not a chunk id`)
  const path = await diskDirectory(dir)
  const hasher = await createXxHasher()
  const own = createFiles(path)
  const indexName = await nextIndexName(own, (name) => existsSync(join(path, name)))
  const shadow = await openIndexShadow(path, indexName)
  try {
    const sum = (bytes: Uint8Array, out: Uint8Array, at: number): void => hasher.sumInto(bytes, out, at)
    const world = {
      files: own,
      extents: readExtentFiles(path),
      kv: shadow.kv,
      indexReason: shadow.reason,
      indexIsKept: indexName !== 'index',
      sum,
    }
    if (chunk !== undefined) {
      const found = await inspectChunk(world, chunk)
      print(json ? chunkJson(found) : showChunk(found))
      if (found.state === 'not held')
        throw new StoreError('NOT_FOUND', `chunk ${formatChunkId(chunk)} is not on disk ${path}`)
      if (found.finding !== undefined || found.state === 'damaged record') {
        throw new StoreError(
          'CORRUPT',
          `chunk ${formatChunkId(chunk)} on disk ${path} is damaged; start its node to repair it from another replica`,
        )
      }
      return
    }
    const found = await inspectDisk(world, { path, payload })
    if (found === undefined) throw noDisk(path)
    const { tables, bytes } = shadow.check
    const files =
      shadow.kv === undefined
        ? `damaged: ${shadow.reason}`
        : `${plural(tables, 'table')}, ${showBytes(bytes)}, all checksums match`
    if (json)
      print(
        JSON.stringify({
          ...jsonOf(found),
          index: { sound: shadow.kv !== undefined, tables, bytes, reason: shadow.reason },
        }),
      )
    else print(showDisk(found, files, payload))
    if (!found.sound) {
      const message = `disk ${path} is damaged (${plural(found.findingsCount, 'finding')}); ${found.advice}`
      throw new StoreError('CORRUPT', message)
    }
  } finally {
    await shadow.close()
  }
}

function jsonOf(found: DiskInspection) {
  const { checkpoint } = found
  return {
    verdict: found.sound ? 'sound' : 'damaged',
    ...found,
    checkpoint: checkpoint === undefined ? undefined : { ...checkpoint, chain: toHex(checkpoint.chain) },
  }
}

function damageOf({ damage }: RebuildReport): string[] {
  return damage.map(({ from, to }) => `the log from ${from.extent}:${from.offset} to ${to.extent}:${to.offset}`)
}

/** Report lines for the data that the disk has lost. */
function lossesOf(report: RebuildReport): string[] {
  const { chunks, chunksBefore, empty, corrupt } = report
  const found = corrupt.filter(({ known }) => !known)
  const missing = (chunksBefore ?? chunks) - chunks - found.length
  // If every chunk of the old index is present, the log damage lost nothing.
  const isKept = chunksBefore !== undefined && missing <= 0
  const lines = isKept ? [] : damageOf(report).map((where) => `damage: ${where}`)
  for (const { id, finding } of found) lines.push(`quarantined: chunk ${formatChunkId(id)}: ${finding}`)
  if (missing > 0) {
    const why = empty ? ': no extent was left' : ''
    lines.push(
      `damage: ${plural(missing, 'chunk')} that the old index had ${missing === 1 ? 'is' : 'are'} not in the log${why}`,
    )
  }
  return lines
}

function showRebuild(report: RebuildReport): string {
  const { diskId, groups, chunks, chunksBefore, empty } = report
  const lines = [
    `rebuilt the index of disk ${diskId}: ${plural(chunks, 'chunk')} from ${plural(groups, 'group')} of the log`,
  ]
  const losses = lossesOf(report)
  lines.push(...losses)
  if (losses.length === 0)
    for (const where of damageOf(report))
      lines.push(`note: ${where} is damaged; its records were recovered from the old index`)
  for (const { id, finding, known } of report.corrupt)
    if (known) lines.push(`quarantined before: chunk ${formatChunkId(id)}: ${finding}`)
  if (empty && chunksBefore === undefined)
    lines.push('note: the disk has no extents: it was never written, or all that it held is gone')
  lines.push(
    'start the node: the disk gets a new generation and sends a full report; missing chunks are repaired from other replicas',
  )
  return lines.join('\n')
}

/**
 * Rebuilds the index of the disk in `dir` from its log. Throws CORRUPT after the report if data was lost, and
 * CONDITION_FAILED if `yes` is needed. Also throws NOT_FOUND, LOCKED, INCOMPATIBLE_VERSION, IO or NO_SPACE.
 */
export async function runRebuildIndex(dir: string, flags: RebuildFlags, print: Print): Promise<void> {
  const path = await diskDirectory(dir)
  const extents = await openExtentFiles(path)
  const sizes = await Promise.all((await extents.list()).map((number) => extents.sizeOf(number)))
  const deps = {
    files: createFiles(path),
    extents,
    kv: createLevelFactory(path),
    hasher: await createXxHasher(),
    clock: createNodeClock(),
    entropy: createNodeEntropy(),
    log: createJsonLog({ level: 'error' }),
    metrics: createTextMetrics(),
  }
  const extentBytes = Math.max(extentBytesSpare, ...sizes.map((size) => size ?? 0))
  let report: RebuildReport
  try {
    report = await rebuildIndex(deps, { path, extentBytes, reserveBytes: 0 }, flags.yes === true)
  } finally {
    await giveToOwner(path)
  }
  const corrupt = report.corrupt.map((one) => ({ ...one, id: formatChunkId(one.id) }))
  print(flags.json === true ? JSON.stringify({ rebuilt: true, ...report, corrupt }) : showRebuild(report))
  if (lossesOf(report).length > 0) {
    const message = `disk ${path}: the index was rebuilt, but some chunks are lost; start its node to repair them from other replicas`
    throw new StoreError('CORRUPT', message)
  }
}

/** Rebuilds the identity of the disk in `dir`. Throws USAGE, NOT_FOUND, CONDITION_FAILED or CORRUPT. */
export async function runRebuildIdentity(dir: string, flags: IdentityFlags, print: Print): Promise<void> {
  const { cluster: clusterId, node: nodeId } = flags
  if (!isHexId(clusterId))
    throw new StoreError(
      'USAGE',
      `--cluster ${quote(clusterId)} is not a cluster id: "holdfast status --json" shows it`,
    )
  if (!isNodeId(nodeId))
    throw new StoreError('USAGE', `--node ${quote(nodeId)} is not a node id: "holdfast node ls" lists them`)
  const path = await diskDirectory(dir)
  const hasher = await createXxHasher()
  const deps = { files: createFiles(path), extents: readExtentFiles(path), sum: hasher.sumInto.bind(hasher) }
  const isRenamed = await hasRenamedExtents(path)
  const identity = await rebuildIdentity(deps, path, { clusterId, nodeId, ...(isRenamed && { format: diskFormat }) })
  await giveToOwner(path)
  print(
    flags.json === true ? JSON.stringify(identity) : `rebuilt the identity of disk ${identity.diskId}: start its node`,
  )
}
