/** Runs the steps of a rule to an S3 store: in order for each key, and with parking. A key has at most one parked step. */

import { asStoreError, type StoreError } from '../../model/errors.ts'
import type { ReplicaVersion } from '../../model/replication/pairing.ts'
import type { SourceObject } from '../../sdk/api/replication/replica-types.ts'
import type { Scope } from '../../sdk/call/scope.ts'
import type { Site } from '../copy/types.ts'
import { waitForParkingSpace } from '../flow/follower.ts'
import { KeyQueue } from '../flow/key-queue.ts'
import { parkedMax } from '../flow/parked.ts'
import { isObjectError } from '../flow/step.ts'
import type { RuleRun } from '../rule/context.ts'
import type { Destination } from './destination.ts'
import { type KeyStep, merged, StepRunner } from './step.ts'

/** Each needs a connection of its own. */
const runningMax = 32

export interface OffsiteRule extends RuleRun {
  readonly source: Site
  readonly destination: Destination
}

export class OffsiteDelivery {
  readonly rule: OffsiteRule
  readonly signal: AbortSignal
  readonly #onUncertain: () => void
  readonly #queue: KeyQueue
  readonly #steps: StepRunner
  /** By key, the version id under which its step is parked. */
  readonly #parkedIds: Map<string, string>

  constructor(rule: OffsiteRule, scope: Scope, onUncertain: () => void) {
    this.rule = rule
    this.signal = scope.signal
    this.#onUncertain = onUncertain
    this.#queue = new KeyQueue((error) => scope.abort(asStoreError(error, 'replicate')), runningMax)
    this.#steps = new StepRunner(rule.destination, (bytes) => rule.traffic.countContent(bytes))
    this.#parkedIds = new Map(rule.parked.all('out').map(({ key, versionId }) => [key, versionId]))
  }

  /** Resolves when the step is queued. `onDone` is called once it is delivered or parked. */
  async add(step: KeyStep, onDone?: () => void): Promise<void> {
    if (this.rule.parked.size >= parkedMax) await waitForParkingSpace(this.rule, 'out', this.signal)
    await this.#queue.add(step.key, async () => {
      await this.#deliver(step)
      onDone?.()
    })
  }

  drain(): Promise<void> {
    return this.#queue.drain()
  }

  async retryParked(): Promise<void> {
    const { parked } = this.rule
    if (parked.size === 0) return
    for (const name of parked.all('out')) {
      await this.#queue.add(name.key, async () => {
        // A later change of the key may have replaced or delivered the step meanwhile.
        const step = parked.get('out', name)
        if (step !== undefined) await this.#deliver(step)
      })
    }
    await this.drain()
  }

  async #deliver(given: KeyStep): Promise<void> {
    const { parked } = this.rule
    const { key } = given
    const parkedId = this.#parkedIds.get(key)
    const earlier = parkedId === undefined ? undefined : parked.get('out', { key, versionId: parkedId })
    const step = earlier === undefined ? given : merged(given, earlier)
    const { version, failure } = await this.#attempt(step)
    // Expiry at the source looks for a parked step by the id of the current version.
    const { versionId, size: bytes } = version ?? { versionId: step.versionId, size: step.bytes }
    if (earlier !== undefined && (failure === undefined || earlier.versionId !== versionId))
      parked.remove('out', earlier)
    if (failure === undefined) this.#parkedIds.delete(key)
    else if (given !== earlier || earlier.versionId !== versionId || earlier.reason !== failure.message) {
      this.#parkedIds.set(key, versionId)
      await parked.add('out', { ...step, versionId, bytes, sequence: 0 }, failure.message)
    }
  }

  /** Returns a failure that concerns only this key, and throws any other. */
  async #attempt(step: KeyStep): Promise<{ version?: ReplicaVersion | undefined; failure?: StoreError }> {
    const { source, traffic } = this.rule
    const { signal } = this
    await traffic.admitChange('out', signal)
    let object: SourceObject | undefined
    try {
      object = await source.store.replica.current(source.bucket, step.key, { signal })
    } catch (error) {
      if (!isObjectError(error)) throw error
      return { version: await this.#latestVersion(step.key), failure: error }
    }
    try {
      await this.#steps.run(step, object, { signal, onUncertain: this.#onUncertain })
      return {}
    } catch (error) {
      return { version: object?.attributes.version, failure: await this.#blameObject(error) }
    }
  }

  /** A listing also names a version that cannot be opened. */
  async #latestVersion(key: string): Promise<ReplicaVersion | undefined> {
    const { store, bucket } = this.rule.source
    for await (const version of store.replica.versions(bucket, { prefix: key, signal: this.signal })) {
      return version.key === key ? version : undefined
    }
    return undefined
  }

  /** The answer to a HEAD does not tell a wrong access key from a forbidden object, so another request decides. */
  async #blameObject(thrown: unknown): Promise<StoreError> {
    const error = asStoreError(thrown, 'copy an object')
    if (this.signal.aborted || error.code === 'OVERLOADED' || error.code === 'INTERNAL') throw error
    await this.rule.destination.check({ signal: this.signal })
    return error
  }
}
