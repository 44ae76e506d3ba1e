/** Admin calls for erasure coding: a bucket's policy, and the progress of conversion. */

import { diskName } from '../../../model/disks/name.ts'
import { placedScheme } from '../../../core/erasure/layout.ts'
import { toleranceOf, whyUnfit } from '../../../core/erasure/tolerance.ts'
import {
  type BucketErasureRecord,
  bucketErasureRecord,
  erasureKeys,
  type ErasurePolicy,
} from '../../../core/meta/stripes/schema.ts'
import {
  allowsCodedWrites,
  codedWritesVersion,
  defaultDelayMs,
  erasureVersion,
  formatScheme,
  parseScheme,
  type PlacedScheme,
  type Scheme,
  skipReasons,
} from '../../../model/erasure/scheme.ts'
import { stripeCuts } from '../../../core/object/stripe-cuts.ts'
import type { ErasureTolerance } from '../../../model/erasure/tolerance.ts'
import { StoreError } from '../../../model/errors.ts'
import { copiesDefault } from '../../../model/limits.ts'
import { checkBucketOrVolumes, volumesBucket } from '../../../model/names.ts'
import { safeCounter } from '../../../wire/checks.ts'
import { type holdfast, v1 } from '../../../wire/messages.ts'
import { conversionOf } from '../../control/erasure/queue-reader.ts'
import type { Leadership } from '../../control/leadership.ts'
import { comesBack, type DiskView, locationOfNode, type NodeView } from '../../control/nodes/views.ts'
import { placeStripes } from '../../control/placement/place-stripes.ts'
import type { Caller } from '../callers.ts'
import { bucketNotFound } from '../data/suggest.ts'
import type { HandlerDeps, MetaCalls, Ticket } from '../deps.ts'
import { requireVersion } from '../proposals.ts'
import { proposeTo, requireLeader } from '../propose.ts'

const pageMax = 256
/** A page ends after this long, because the survey of each bucket may have to read it. */
const pageMs = 1000
/** Maximum number of nodes named in a warning. */
const namedMax = 8

interface ErasureBucket {
  readonly bucket: number
  readonly record: BucketErasureRecord
}

export function createErasureCalls(deps: HandlerDeps) {
  return {
    setErasure: (request, ticket, caller) => setErasure(deps, request, ticket, caller),
    clearErasure: async ({ name: bucket }, ticket, caller) => {
      checkBucketOrVolumes(bucket)
      await currentLeader(deps, caller)
      const record = (await findBucket(deps, bucket, true))?.record
      const nowMs = deps.env.clock.wallMs()
      await proposeTo(deps, { kind: 'setErasure', nowMs, bucket, policy: [] }, ticket, caller)
      if (record === undefined) return {}
      return { returningBytes: record.codedBytes + record.unsealingBytes, neededBytes: record.savedBytes }
    },
    erasureStatus: (request, _ticket, caller) => erasureStatus(deps, request, caller),
  } satisfies Partial<MetaCalls>
}

/** The leader, once it has applied all earlier writes. Throws INCOMPATIBLE_VERSION below cluster version 3. */
async function currentLeader(deps: HandlerDeps, caller: Caller): Promise<Leadership> {
  requireLeader(deps)
  await caller.wait(deps.replicator.barrier())
  requireVersion(erasureVersion, deps.machine.cluster()?.version)
  return caller.wait(deps.control.loadedLeader())
}

/**
 * Undefined for a bucket without a policy or a stripe. Throws NOT_FOUND for an unknown one, and suggests a similar name
 * only if `suggests`: the right to read the status does not include the names of other buckets.
 */
async function findBucket(deps: HandlerDeps, name: string, suggests: boolean): Promise<ErasureBucket | undefined> {
  const { queries, points } = deps.machine
  const bucket = points.bucket(name)?.number
  // The reserved bucket comes into being with its first use.
  if (bucket === undefined && name === volumesBucket) return undefined
  if (bucket === undefined) throw await bucketNotFound(queries, name, () => suggests)
  const record = points.records.get(erasureKeys.bucket(bucket), bucketErasureRecord)
  return record && { bucket, record }
}

/** Those that are not leaving. One that has failed is expected to be replaced. */
function disksInService({ topology }: Leadership): DiskView[] {
  return [...topology.disks.values()].filter(({ record }) => !record.removed && record.drain === undefined)
}

/** The nodes that have a disk and are not leaving. One that is down or in maintenance is expected back. */
function nodesInService({ topology }: Leadership, disks: readonly DiskView[]): NodeView[] {
  const owners = new Set(disks.map(({ record }) => record.node))
  return [...topology.nodes.values()].filter(
    ({ id, record }) => owners.has(id) && (record.mode === 'active' || record.mode === 'maintenance'),
  )
}

function awayWarnings(nodes: readonly NodeView[]): string[] {
  const away = nodes.filter(({ health, record }) => health === 'down' || record.mode === 'maintenance')
  if (away.length === 0) return []
  const ids = away.map(({ id }) => id).sort()
  const named = ids.slice(0, namedMax).join(', ') + (ids.length > namedMax ? ` and ${ids.length - namedMax} more` : '')
  const [who, them] = ids.length === 1 ? [`node ${named} is`, 'it'] : [`nodes ${named} are`, 'them']
  return [`${who} down or in maintenance: the scheme counts on ${them}, and conversion may wait for ${them}`]
}

/** What limits stripes that use several disks of a node. */
function diskWarnings({ topology }: Leadership, disks: readonly DiskView[], { k, m, unit }: PlacedScheme): string[] {
  if (unit === 'node') return []
  const shared = disks.find((disk) =>
    topology.filesystems.groupOf(disk).some((other) => other !== disk && other.machine === disk.machine),
  )
  const failed = disks.find((disk) => !comesBack(disk))
  const sizes = disks.map(({ capacityBytes }) => capacityBytes)
  const isUneven = disks.length === k + m && Math.min(...sizes) < 0.8 * Math.max(...sizes)
  return [
    shared &&
      `${diskName(shared)} shares its filesystem with another disk: the failure of that drive counts as several disks`,
    failed &&
      `${diskName(failed)} is out of service: the scheme counts on it, and conversion may wait until it is replaced`,
    isUneven &&
      'the disks differ in size, but each takes an equal part of every full stripe: conversion stops when the smallest is full',
  ].filter((warning) => typeof warning === 'string')
}

/** The tolerance in the reply does not apply to stripes of an earlier scheme. */
function schemeWarnings(before: BucketErasureRecord | undefined, { k, m }: Scheme): string[] {
  if (before === undefined || before.codedBytes === 0) return []
  // A stripe may be narrower than its policy.
  const differs = before.policy.some((old) => old.k !== k) || before.schemes.some((old) => old.m !== m || old.k > k)
  if (!differs) return []
  return [
    'existing stripes keep their scheme: to convert them, turn erasure coding off, wait, and set the policy again',
  ]
}

/** Throws CONDITION_FAILED if the cluster cannot hold the scheme. */
function checkFit(
  deps: HandlerDeps,
  leader: Leadership,
  scheme: Scheme,
): { tolerance: ErasureTolerance; warnings: string[] } {
  const disks = disksInService(leader)
  const nodes = nodesInService(leader, disks)
  const locations = nodes.map((node) => ({
    ...locationOfNode(node),
    disks: disks.filter(({ record }) => record.node === node.id).length,
  }))
  const { config, version } = leader.context
  const placed = placedScheme(locations, scheme, version, deps.machine.points.machines().length > 0)
  const why = whyUnfit(scheme, locations, config.placement.scatterWidth, version)
  if (why !== undefined) {
    const message = `erasure scheme ${formatScheme(scheme)} does not fit this cluster: ${why}`
    throw new StoreError('CONDITION_FAILED', message, { outcome: 'definite' })
  }
  const warnings = [...awayWarnings(nodes), ...diskWarnings(leader, disks, placed)]
  return { tolerance: toleranceOf(placed, locations), warnings }
}

/** Checks the scheme for new buckets as that of one bucket. Resolves to the warnings, of which the first is its price. */
export async function checkDefaultScheme(deps: HandlerDeps, scheme: Scheme, caller: Caller): Promise<string[]> {
  const leader = await currentLeader(deps, caller)
  requireVersion(codedWritesVersion, deps.machine.cluster()?.version)
  const { tolerance, warnings } = checkFit(deps, leader, scheme)
  const [coded, replicated] = [tolerance.survivesMachines, Math.min(tolerance.machines, copiesDefault) - 1]
  const price =
    coded < replicated
      ? `stripes survive less than replicas: of ${tolerance.machines} machines, ${formatScheme(scheme)} can lose ${coded} and replicas ${replicated}`
      : `stripes can survive less than replicas: the loss of more than ${scheme.m} disks at once is more likely to lose data`
  return [price, ...warnings]
}

/** True if a default put would get the disks for a stripe now. */
function codesPuts({ context, topology }: Leadership, bucket: string, { k, m, afterMs }: ErasurePolicy): boolean {
  if (afterMs > 0 || !allowsCodedWrites(bucket, context.version)) return false
  const request = new v1.PlaceRequest({ chunks: 1, copies: copiesDefault })
  const { placements } = placeStripes(context, topology, request, new v1.StripeScheme({ data: k, parity: m }))
  return (placements ?? []).length > 0
}

async function setErasure(
  deps: HandlerDeps,
  request: holdfast.v1.SetErasureRequest,
  ticket: Ticket | undefined,
  caller: Caller,
): Promise<holdfast.v1.SetErasureReply.$Properties> {
  const { bucket } = request
  checkBucketOrVolumes(bucket)
  const scheme = parseScheme(request.scheme)
  const givenMs = request.keepsDelay ? undefined : safeCounter(request.afterMs, 'after_ms')
  const leader = await currentLeader(deps, caller)
  const before = (await findBucket(deps, bucket, true))?.record
  const afterMs = givenMs ?? before?.policy[0]?.afterMs ?? defaultDelayMs(bucket, leader.context.version)
  const policy = { ...scheme, afterMs }
  const { tolerance, warnings } = checkFit(deps, leader, scheme)
  const nowMs = deps.env.clock.wallMs()
  await proposeTo(deps, { kind: 'setErasure', nowMs, bucket, policy: [policy] }, ticket, caller)
  // Every put that begins after the reply then knows the policy.
  if (leader.context.version >= stripeCuts.version) {
    await caller.wait(new Promise<void>((resolve) => deps.env.clock.after(stripeCuts.policyFreshMs, resolve)))
  }
  return {
    tolerance,
    warnings: [...warnings, ...schemeWarnings(before, scheme)],
    timing: { afterMs, codesPuts: codesPuts(leader, bucket, policy) },
  }
}

async function erasureStatus(
  deps: HandlerDeps,
  request: holdfast.v1.ErasureStatusRequest,
  caller: Caller,
): Promise<holdfast.v1.ErasureStatusReply.$Properties> {
  const from = safeCounter(request.from, 'from')
  if (request.bucket !== '') checkBucketOrVolumes(request.bucket)
  const leader = await currentLeader(deps, caller)
  if (request.bucket !== '') {
    const found = await findBucket(deps, request.bucket, false)
    if (found === undefined) return { buckets: [{ bucket: request.bucket, complete: true }] }
    return { buckets: [await caller.wait(bucketStatus(deps, leader, found))] }
  }
  const { clock } = deps.env
  const endMs = clock.monotonicMs() + pageMs
  const buckets: holdfast.v1.BucketErasure.$Properties[] = []
  for (const one of await deps.machine.queries.erasureBuckets()) {
    if (one.bucket < from) continue
    const isFull = buckets.length === pageMax || (buckets.length > 0 && clock.monotonicMs() >= endMs)
    if (isFull) return { buckets, next: one.bucket }
    buckets.push(await caller.wait(bucketStatus(deps, leader, one)))
  }
  return { buckets }
}

async function bucketStatus(
  deps: HandlerDeps,
  leader: Leadership,
  { bucket, record: before }: ErasureBucket,
): Promise<holdfast.v1.BucketErasure.$Properties> {
  const survey = await leader.erasure.survey(bucket)
  // Read after the survey: a stripe sealed meanwhile would otherwise be neither pending nor coded.
  const record = deps.machine.points.records.get(erasureKeys.bucket(bucket), bucketErasureRecord)
  if (record === undefined) return { bucket: before.name, complete: true }
  const { name, stripes, codedBytes, savedBytes, unsealingBytes } = record
  const common = { bucket: name, stripes, savedBytes, blocked: survey.blocked }
  const [policy] = record.policy
  if (policy === undefined) return { ...common, returningBytes: codedBytes + unsealingBytes, complete: true }
  return {
    ...common,
    scheme: formatScheme(policy),
    afterMs: policy.afterMs,
    codesPuts: codesPuts(leader, name, policy),
    codedBytes,
    returningBytes: unsealingBytes,
    pendingBytes: survey.pendingBytes,
    youngBytes: survey.youngBytes,
    skipped: survey.skipped.map((skipped) => ({ ...skipped, explanation: skipReasons[skipped.reason] })),
    surveyedMs: survey.surveyedMs,
    complete: survey.isComplete,
    ...queueOf(deps, bucket, name),
  }
}

function queueOf({ machine }: HandlerDeps, bucket: number, name: string): holdfast.v1.BucketErasure.$Properties {
  const record = conversionOf(machine, bucket)
  if (record === undefined) return {}
  const { objects, bytes, cursor, walked: walkedObjects } = record
  const bucketObjects = machine.points.bucket(name)?.objects ?? 0
  return { queue: { objects, bytes, walking: cursor.range !== 'end', walkedObjects, bucketObjects } }
}
