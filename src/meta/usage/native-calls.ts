/**
 * Counts the native calls that a meta node answers. A call counts if S3 has a request for the same work, so leases,
 * placements and further manifest pages do not. Gateways count their own clients.
 */

import type { ErrorCode } from '../../model/errors.ts'
import { noName, noTraffic, type Traffic, usageVersion } from '../../model/usage/traffic.ts'
import type { UsageMeter } from '../../telemetry/usage-meter.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { SessionCall } from '../../wire/methods.ts'
import type { Principal } from '../access/principal.ts'
import type { HandlerDeps } from '../rpc/deps.ts'

type RequestOf<Name extends SessionCall> = NonNullable<holdfast.v1.MetaRequest[Name]>

const inBucket = ({ bucket }: { readonly bucket: string }): string => bucket
const named = ({ name }: { readonly name: string }): string => name

/** The calls that count as one request, and their buckets. */
const bucketOfCall: { readonly [Name in SessionCall]?: (request: RequestOf<Name>) => string | undefined } = {
  createBucket: named,
  createConfiguredBucket: named,
  configureBucket: named,
  deleteBucket: named,
  openObject: inBucket,
  listObjects: inBucket,
  listVersions: inBucket,
  updateObject: inBucket,
  removeObjects: inBucket,
  importChange: inBucket,
  createUpload: inBucket,
  listUploads: inBucket,
  abortUpload: inBucket,
  listParts: ({ upload }) => upload?.bucket,
  completeUpload: ({ upload }) => upload?.bucket,
}

/** Final answers to an allowed call. After most other errors, the client repeats the call. */
const countedFailures: ReadonlySet<ErrorCode> = new Set([
  'NOT_FOUND',
  'ALREADY_EXISTS',
  'CONDITION_FAILED',
  'QUOTA_EXCEEDED',
])

const oneRequest: Traffic = { ...noTraffic, requests: 1 }

export class NativeCalls {
  readonly #machine: HandlerDeps['machine']
  readonly #meter: UsageMeter

  constructor(machine: HandlerDeps['machine'], meter: UsageMeter) {
    this.#machine = machine
    this.#meter = meter
  }

  /** `isGateway` is the caller's own claim. Without security, nothing else tells a gateway from a client. */
  answered(name: SessionCall, request: unknown, principal: Principal, isGateway: boolean, failure?: ErrorCode): void {
    if (principal.kind === 'node' || (isGateway && principal.kind === 'anonymous')) return
    if (failure !== undefined && !countedFailures.has(failure)) return
    if ((this.#machine.cluster()?.version ?? 0) < usageVersion) return
    const user = principal.kind === 'user' ? principal : undefined
    if (name !== 'commit') {
      const bucket = bucketOfCall[name]?.(request as never)
      if (bucket !== undefined) this.#meter.add(this.#existing(bucket, failure), user, oneRequest)
      return
    }
    const { operations } = request as RequestOf<'commit'>
    // The SDK commits concurrent puts together, and repeats them separately after a refusal.
    if (failure !== undefined && operations.length > 1) return
    for (const { put, copy, delete: removal } of operations) {
      const bucket = this.#existing((put ?? copy ?? removal)?.bucket ?? noName, failure)
      const receivedBytes = put && failure === undefined ? contentBytes(put) : 0
      this.#meter.add(bucket, user, { requests: 1, receivedBytes, sentBytes: 0, throttled: 0 })
    }
  }

  #existing(bucket: string, failure: ErrorCode | undefined): string {
    return failure === undefined || this.#machine.points.bucket(bucket) !== undefined ? bucket : noName
  }
}

function contentBytes({ size, attributes }: holdfast.v1.PutObject): number {
  return Math.min(size, attributes?.encryption?.plainSize ?? size)
}
