/** The calls that change, remove and list versions of objects. They need cluster version 3. */

import { toHex } from '../base/bytes.ts'
import { asStoreError, StoreError } from '../model/errors.ts'
import { limits } from '../model/limits.ts'
import { attributeLimits, nullVersionId } from '../model/objects/attributes.ts'
import { safeCounter } from '../wire/checks.ts'
import type { holdfast } from '../wire/messages.ts'
import type { Page, PageOptions, Removed, RemoveOptions, RemoveTarget, VersionEntry } from './api/object-types.ts'
import type { CallLimits, Store } from './api/types.ts'
import { checkAttributes } from './attributes/check.ts'
import { headOf, pageEntryOf } from './attributes/from-wire.ts'
import { wireAttributes } from './attributes/to-wire.ts'
import { errorOfDetail } from './call/remote-errors.ts'
import { present } from './call/required-fields.ts'
import { checkRecord } from './call/shapes.ts'
import type { Call, OperationName, Subject } from './call/trace.ts'
import {
  checkBucket,
  checkFilledText,
  checkObjectName,
  checkText,
  checkWholeNumber,
  wireClient,
} from './call/validate.ts'
import { listMs, type ObjectDeps } from './objects.ts'

type VersionCalls = Pick<Store, 'update' | 'remove' | 'listPage' | 'listVersions'>

export function createVersionCalls(deps: ObjectDeps): VersionCalls {
  const { env, meta, version } = deps.upload
  const run = <T>(options: CallLimits, name: OperationName, subject: Subject, work: (call: Call) => Promise<T>) =>
    deps.traces.within(env.clock, options, name, subject, async (call) => {
      checkBucket(subject.bucket)
      await version.requireS3(call.trace.doing, call)
      return work(call)
    })
  return {
    update: (bucket, key, options) =>
      run(options, 'update', { bucket, key }, async (call) => {
        const { versionId, tags, acl, retention, legalHold } = options
        checkObjectName(bucket, key)
        checkFilledText(versionId, 'the version id')
        const change = { tags, acl, retention: retention ?? undefined, legalHold }
        checkAttributes(change)
        const request = {
          commitId: toHex(env.entropy.bytes(16)),
          bucket,
          key,
          versionId: versionId ?? '',
          ...wireAttributes(change),
          ...(retention === null && { retention: { mode: '' } }),
          ifVersion: safeCounter(options.ifMatch ?? 0, 'ifMatch'),
          bypassGovernance: options.bypassGovernance === true,
        }
        return headOf(present((await meta.call('updateObject', request, call)).object, 'object'), bucket)
      }),
    remove: (bucket, targets, options = {}) =>
      run(options, 'delete', { bucket }, (call) => remove(deps, bucket, targets, options, call)),
    listPage: (bucket, options = {}) =>
      run(options, 'list', { bucket }, async (call) => {
        const request = { ...pageRequest(bucket, options), anyKeys: true, s3: true }
        const { entries, next } = await meta.call('listObjects', request, { ...call, attemptMs: listMs })
        return pageOf(entries, pageEntryOf, next === '' ? undefined : { after: next })
      }),
    listVersions: (bucket, options = {}) =>
      run(options, 'list versions', { bucket }, async (call) => {
        const { afterVersionId = '' } = options
        checkText(afterVersionId, 'afterVersionId')
        const request = { ...pageRequest(bucket, options), afterVersionId }
        const { entries, next, nextVersionId } = await meta.call('listVersions', request, {
          ...call,
          attemptMs: listMs,
        })
        return pageOf(
          entries,
          versionEntryOf,
          next === '' ? undefined : { after: next, id: nextVersionId || undefined },
        )
      }),
  }
}

export function pageRequest(bucket: string, options: PageOptions): holdfast.v1.ListVersionsRequest.$Properties {
  const { prefix = '', delimiter = '', after = '', limit = limits.listPageMax } = options
  for (const [name, value] of Object.entries({ prefix, delimiter, after })) checkText(value, name)
  if (!Number.isInteger(limit) || limit < 1 || limit > limits.listPageMax) {
    throw new StoreError('INVALID_ARGUMENT', `limit ${limit} is out of range: use 1 to ${limits.listPageMax}`)
  }
  return { bucket, prefix, delimiter, after, limit }
}

function pageOf<Entry>(
  listed: readonly holdfast.v1.ObjectEntry[],
  entryOf: (entry: holdfast.v1.ObjectEntry) => Entry,
  next: Page<Entry>['next'],
): Page<Entry> {
  const entries = listed.filter(({ isPrefix }) => !isPrefix).map(entryOf)
  return { entries, prefixes: listed.filter(({ isPrefix }) => isPrefix).map(({ key }) => key), next }
}

function versionEntryOf(entry: holdfast.v1.ObjectEntry): VersionEntry {
  const { versionId, replacedMs, isDeleteMarker } = entry
  return { ...pageEntryOf(entry), versionId: versionId || nullVersionId, isLatest: replacedMs === 0, isDeleteMarker }
}

/** The wire form of a target, or the error that is its outcome. */
function wireTarget(bucket: string, target: RemoveTarget): holdfast.v1.RemoveTarget.$Properties | StoreError {
  try {
    checkRecord(target as unknown, 'a target')
    const { key, versionId, ifMatch, ifSize, ifModifiedMs } = target
    checkObjectName(bucket, key)
    checkFilledText(versionId, 'the version id')
    checkFilledText(ifMatch, 'ifMatch')
    return {
      key,
      versionId: versionId ?? '',
      ifMatch: ifMatch ?? '',
      ifSize: optionalNumber(ifSize, 'ifSize'),
      ifModifiedMs: optionalNumber(ifModifiedMs, 'ifModifiedMs'),
    }
  } catch (error) {
    return asStoreError(error, 'delete')
  }
}

function optionalNumber(value: number | undefined, what: string): number[] {
  if (value === undefined) return []
  checkWholeNumber(value, what)
  return [value]
}

async function remove(
  { upload: { env, meta } }: ObjectDeps,
  bucket: string,
  targets: readonly RemoveTarget[],
  { owner, bypassGovernance, sourceIp, signer }: RemoveOptions,
  call: Call,
): Promise<(Removed | StoreError)[]> {
  const { removeTargetsMax } = attributeLimits
  if (!Array.isArray(targets as unknown) || targets.length > removeTargetsMax) {
    throw new StoreError('INVALID_ARGUMENT', `the targets are not a list of at most ${removeTargetsMax}`)
  }
  checkAttributes({ owner })
  const checked = targets.map((target) => wireTarget(bucket, target))
  const request = {
    commitId: toHex(env.entropy.bytes(16)),
    bucket,
    targets: checked.flatMap((target) => (target instanceof StoreError ? [] : [target])),
    bypassGovernance: bypassGovernance === true,
    ...(owner && { owner }),
    ...wireClient({ sourceIp, signer }),
  }
  const outcomes = request.targets.length === 0 ? [] : (await meta.call('removeObjects', request, call)).outcomes
  let sent = 0
  return checked.map((target) => {
    if (target instanceof StoreError) return target
    const { error, versionId, deleteMarker } = present(outcomes[sent++], 'outcomes')
    return error ? errorOfDetail(error) : { key: target.key ?? '', versionId: versionId || undefined, deleteMarker }
  })
}
