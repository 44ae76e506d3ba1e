/** Runs the steps of one direction: in order for each key, with parking, retries and the listing of conflicts. */

import type { FlowDirection } from '../../model/replication/jobs.ts'
import type { VersionName } from '../../sdk/api/replication/replica-types.ts'
import type { Copied, Link } from '../copy/types.ts'
import type { RuleContext } from '../rule/context.ts'
import { waitForParkingSpace } from './follower.ts'
import type { KeyQueue } from './key-queue.ts'
import { parkedMax } from './parked.ts'
import { isObjectError, runStep, type Step } from './step.ts'

interface Contender {
  readonly sequence: number
  readonly versionId: string
}

export class Delivery {
  readonly rule: RuleContext
  readonly direction: FlowDirection
  readonly link: Link
  /** The opposite direction of a two-way rule. */
  back: Link | undefined
  readonly #queue: KeyQueue

  constructor(rule: RuleContext, direction: FlowDirection, link: Link, queue: KeyQueue) {
    this.rule = rule
    this.direction = direction
    this.link = link
    this.#queue = queue
  }

  /** Resolves when the step is queued. `onDone` is called once it is delivered or parked. */
  async add(step: Step, onDone: (copied: Copied | undefined) => Promise<void> | void): Promise<void> {
    if (this.rule.parked.size >= parkedMax) await waitForParkingSpace(this.rule, this.direction, this.link.signal)
    await this.#queue.add(step.key, async () => onDone(await this.#deliver(step)))
  }

  drain(): Promise<void> {
    return this.#queue.drain()
  }

  async retryParked(): Promise<void> {
    const { parked } = this.rule
    for (const name of parked.all(this.direction)) {
      await this.#queue.add(name.key, async () => {
        // A later change of the version may have replaced or delivered the step meanwhile.
        const step = parked.get(this.direction, name)
        if (step !== undefined) await this.#deliver(step)
      })
    }
    await this.drain()
  }

  /** Both sites keep both versions, and the one with the higher sequence is the current one. */
  async noteConflict(key: string, one: Contender, other: Contender): Promise<void> {
    const [loser, winner] = one.sequence < other.sequence ? [one, other] : [other, one]
    await this.#note(
      { key, versionId: loser.versionId },
      `both sites wrote the key, and version ${winner.versionId} won`,
    )
  }

  #note({ key, versionId }: VersionName, reason: string): Promise<void> {
    const timeMs = this.rule.env.clock.wallMs()
    return this.rule.progress.addNote({ kind: 'conflict', key, versionId, bytes: 0, timeMs, reason, data: '' })
  }

  async #deliver(given: Step): Promise<Copied | undefined> {
    const { parked, spec } = this.rule
    await this.rule.traffic.admitChange(this.direction, this.link.signal)
    const earlier = parked.get(this.direction, given)
    // An update must not take the place of the copy that it depends on.
    const step = given.action === 'update' && earlier?.action === 'copy' ? earlier : given
    try {
      const copied = await runStep(
        this.link,
        step === earlier ? { ...step, isRetry: true } : step,
        spec.deletes,
        this.back,
      )
      const isRestored = copied?.outcome === 'applied' && (step.action === 'remove' || step.action === 'restore')
      if (isRestored) await this.#note(step, 'one site removed the version while the other changed it; both keep it')
      // A parked removal of a two-way rule may still have to copy the version that this update did not find.
      const isOwed = earlier?.action === 'remove' && copied?.outcome === 'absent'
      if (earlier !== undefined && !isOwed) parked.remove(this.direction, step)
      return isRestored ? undefined : copied
    } catch (error) {
      if (!isObjectError(error)) throw error
      // A retention can last for years, and the removals that wait for it must not stop the copying.
      if (
        step.action === 'remove' &&
        error.details.reason === 'locked' &&
        earlier === undefined &&
        parked.size >= parkedMax / 2
      ) {
        await this.#note(step, `the copy is kept: ${error.message}`)
        return undefined
      }
      const advice = error.code === 'CONFLICT' ? '; "holdfast replication verify BUCKET --repair" replaces it' : ''
      const reason = error.message + advice
      if (step !== earlier || reason !== earlier.reason) await parked.add(this.direction, step, reason)
      return undefined
    }
  }
}
