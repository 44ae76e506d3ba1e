/** Checks that a store can keep an archive. It tries each kind of request that runs, pruning and a restore need. */

import { equalBytes, toHex } from '../../base/bytes.ts'
import { randomNameBytes } from '../../core/archive/names.ts'
import { textOf } from '../../core/s3/client/document.ts'
import { StoreError } from '../../model/errors.ts'
import type { ArchiveFiles } from '../../ports/archive/files.ts'
import type { S3Connection } from '../s3/connection.ts'
import { S3Reader } from '../s3/reader.ts'
import { s3ArchiveFiles } from './files.ts'
import { checkOwner, claimArchive, takeOverPrefix, type Writer } from './owner.ts'

export interface ProbeOptions {
  readonly bucket: string
  readonly prefix: string
  readonly writer: Writer
  /** 0: no lock. */
  readonly lockMs: number
  /** `take over` takes the prefix from another cluster. `never` makes only the checks that write nothing. */
  readonly claim?: 'if free' | 'take over' | 'never'
}

interface Probe extends ProbeOptions {
  readonly connection: S3Connection
  readonly reader: S3Reader
  readonly files: ArchiveFiles
  readonly signal: AbortSignal
  readonly warnings: string[]
}

const trialLockMs = 120_000

function refuse(message: string): never {
  throw new StoreError('CONDITION_FAILED', message)
}

async function checkLifecycle({ files, bucket, warnings }: Probe): Promise<void> {
  if (await files.checkLifecycle()) return
  warnings.push(
    `cannot read the lifecycle rules of ${bucket} (s3:GetLifecycleConfiguration): check that none expires the archive's files`,
  )
}

function refuseLock({ bucket }: Probe, why: string): never {
  refuse(`--lock needs object lock, but ${bucket} ${why}: use a bucket with object lock, or leave out --lock`)
}

async function checkLockSetting(probe: Probe): Promise<void> {
  const found = await probe.reader.setting(probe.bucket, 'object-lock', { signal: probe.signal })
  // Without the right to read the setting, the trial decides.
  if (found.state === 'denied') return
  if (found.state !== 'set' || textOf(found.value, 'ObjectLockEnabled') !== 'Enabled')
    refuseLock(probe, 'does not have it')
}

function trialName({ connection }: Probe): string {
  return `probes/${toHex(connection.env.entropy.bytes(randomNameBytes))}.probe`
}

async function tryFile(probe: Probe): Promise<void> {
  const { files, bucket, warnings } = probe
  const name = trialName(probe)
  const content = probe.connection.env.entropy.bytes(64)
  await files.put(name, [content], 0)
  try {
    const read = await files.get(name, { offset: 8, length: 16 })
    if (!equalBytes(read, content.subarray(8, 24))) refuse(`${bucket} returns other bytes than those that were written`)
  } finally {
    if (!(await files.remove(name)))
      warnings.push(`${bucket} has a default retention: pruning frees no file before that ends`)
  }
}

/** Some stores accept a lock and do not enforce it. */
async function tryLock(probe: Probe, nowMs: number): Promise<void> {
  const { files, reader, bucket, prefix, signal } = probe
  const name = trialName(probe)
  await files.put(name, [new Uint8Array(1)], nowMs + trialLockMs)
  if (await files.remove(name)) refuseLock(probe, 'let a locked file be deleted')
  const untilMs = nowMs + 2 * trialLockMs
  await files.lock(name, untilMs)
  await files.lock(name, nowMs + trialLockMs)
  const found = await reader.retention(bucket, { key: prefix + name }, { signal })
  if (found.state !== 'set' || found.value.mode !== 'COMPLIANCE' || found.value.untilMs < untilMs) {
    refuseLock(probe, 'did not extend a lock, or let it be shortened')
  }
}

/** Claims the prefix if all is well. A trial of the lock leaves a file of one byte, which a later probe removes. */
export async function probeStore(
  connection: S3Connection,
  options: ProbeOptions,
  signal: AbortSignal,
): Promise<{ readonly warnings: readonly string[] }> {
  const { bucket, prefix, writer, lockMs, claim } = options
  const takesOver = claim === 'take over'
  const files = s3ArchiveFiles(connection, bucket, prefix, signal)
  const probe: Probe = { ...options, connection, reader: new S3Reader(connection), files, signal, warnings: [] }
  if (!takesOver) await checkOwner(files, writer)
  await checkLifecycle(probe)
  if (lockMs > 0) await checkLockSetting(probe)
  if (claim === 'never') return { warnings: probe.warnings }
  await tryFile(probe)
  const nowMs = await files.nowMs()
  if (lockMs > 0) await tryLock(probe, nowMs)
  for await (const { name, storedMs } of files.list('probes/')) {
    if (/^probes\/[\da-f]{32}\.probe$/.test(name) && storedMs + 2 * trialLockMs < nowMs) await files.remove(name)
  }
  if (!takesOver) await claimArchive(files, writer)
  else if (!(await takeOverPrefix(files, writer))) {
    probe.warnings.push(
      `${bucket} has locked the former owner's file. Until that lock ends, an original with release 0.5.0 would go on writing: keep it off`,
    )
  }
  return { warnings: probe.warnings }
}
