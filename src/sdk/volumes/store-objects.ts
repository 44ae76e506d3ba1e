/** Implements the object port of volumes with the SDK's own object calls. */

import { concatBytes } from '../../base/bytes.ts'
import { isStoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import { volumesBucket as bucket } from '../../model/names.ts'
import { recordField } from '../../model/volumes.ts'
import type { CommitOperation } from '../api/types.ts'
import { present } from '../call/required-fields.ts'
import type { ObjectDeps, Objects } from '../objects.ts'
import { OpenedVersion } from '../read/opened-version.ts'
import { BufferPool } from '../write/body.ts'
import { Commits } from '../write/commits.ts'
import type { CommitOptions, DataObject, ObjectChange, ObjectPort } from './object-port.ts'
import { KeptObjects } from './kept-objects.ts'

const inMemoryBytesMax = 256 * 1024

function operationOf(change: ObjectChange, { replicas, write }: CommitOptions): CommitOperation {
  const { key } = change
  if (change.kind === 'delete') return { delete: { bucket, key, ifMatch: change.ifVersion } }
  if (change.kind === 'copy') return { copy: { bucket, key, fromBucket: bucket, fromKey: change.from } }
  if (change.kind === 'record') {
    const condition = change.ifVersion === 'absent' ? { ifAbsent: true } : { ifMatch: change.ifVersion }
    return { put: { bucket, key, body: '', metadata: { [recordField]: change.text }, ...condition } }
  }
  const { size, body } = change
  if (size === 0) return { put: { bucket, key, body: '' } }
  // A small object goes as bytes, because a stream takes a buffer of a whole chunk.
  const pieces = size <= inMemoryBytesMax ? body() : undefined
  const bytes = pieces !== undefined && Symbol.iterator in pieces ? concatBytes([...pieces]) : undefined
  return { put: { bucket, key, body: bytes ?? body, size, replicas, write } }
}

/** The bucket does not exist before its first commit. */
async function unlessMissing<T>(work: () => Promise<T>, otherwise: T): Promise<T> {
  try {
    return await work()
  } catch (error) {
    if (isStoreError(error) && error.code === 'NOT_FOUND') return otherwise
    throw error
  }
}

/** A commit holds 512 chunks, so a whole region needs chunks of the default size. */
function commitsOf({ commits, upload }: ObjectDeps): Commits {
  const chunkBytes = limits.chunkBytesDefault
  if (upload.chunkBytes >= chunkBytes) return commits
  return new Commits({ ...upload, chunkBytes, pool: new BufferPool(chunkBytes, 4) })
}

export function storeObjects(deps: ObjectDeps, objects: Objects, freeing: Commits): ObjectPort {
  const { traces, upload } = deps
  const { clock } = upload.env
  const ordinary = commitsOf(deps)
  const keptBy = new WeakMap<AbortSignal, KeptObjects>()
  const get = (key: string, signal: AbortSignal): Promise<OpenedVersion> =>
    objects.get(bucket, key, { signal }) as Promise<OpenedVersion>
  return {
    checkVersion: (signal) =>
      traces.within(clock, { signal }, 'head', { bucket }, (call) => upload.version.requireS3('a volume', call)),
    reaches: (version, signal) =>
      traces.within(clock, { signal }, 'head', { bucket }, (call) => upload.version.reaches(version, call)),
    record: (key, signal) =>
      unlessMissing(async () => {
        const { metadata, version, modifiedMs } = await objects.head(bucket, key, { signal })
        return { text: metadata[recordField] ?? '', version, modifiedMs }
      }, undefined),
    list: async (prefix, signal) => {
      const found: DataObject[] = []
      for await (const { key, size } of objects.list(bucket, { prefix, consistent: true, signal })) {
        found.push({ key, size })
      }
      return found
    },
    names: (signal, prefix = '') =>
      unlessMissing(async () => {
        const names: string[] = []
        for await (const { isPrefix, key } of objects.list(bucket, { prefix, delimiter: '/', signal })) {
          if (isPrefix) names.push(key.slice(0, -1))
        }
        return names
      }, []),
    open: async (key, signal) => {
      const kept = keptBy.get(signal)
      const opened = kept?.get(key) ?? (await get(key, signal))
      return (from, to, pageCheck) => {
        kept?.progress()
        return OpenedVersion.readSpan(opened, { start: from, end: to }, pageCheck)
      }
    },
    keep: (keys, signal) => {
      const kept = new KeptObjects(clock)
      keptBy.set(signal, kept)
      return kept.open(keys, (key) => get(key, signal), signal)
    },
    space: (keys, signal) =>
      traces.within(clock, { signal }, 'head', { bucket }, async (call) => {
        const request = { operations: keys.map((key) => ({ delete: { bucket, key } })), wantsSpace: true }
        const reply = await upload.meta.call('checkCommit', request, call)
        const { usableBytes, liveBytes, bytesLeft, shared, timeMs, undoPeriodMs: undoMs } = reply
        const disks = { roomBytes: Math.max(0, usableBytes - liveBytes), usedBytes: liveBytes }
        return { disks: usableBytes === 0 ? undefined : disks, quotaBytes: bytesLeft, shared, timeMs, undoMs }
      }),
    commit: (changes, options) =>
      traces.within(clock, { signal: options.signal }, 'commit', { bucket }, async (call) => {
        const operations = changes.map((change) => operationOf(change, options))
        const { guard } = options
        const commits = options.freesSpace === true ? freeing : ordinary
        if (guard === undefined) return void (await commits.run(operations, call))
        await commits.runGuarded(operations, call, (send) =>
          guard(async (record) => present((await send(operationOf(record, options))).at(-1), 'objects').version),
        )
      }),
  }
}
