/** One direction of a rule between two clusters. It synchronizes if it must, and then follows the source's feed. */

import { asStoreError, isStoreError } from '../../model/errors.ts'
import type { Change, ChangePage } from '../../model/replication/changes.ts'
import type { FlowDirection, FlowProgress } from '../../model/replication/jobs.ts'
import { sideOfSequence } from '../../model/replication/sequence.ts'
import { Scope, withSignal } from '../../sdk/call/scope.ts'
import type { Copied } from '../copy/types.ts'
import { UnstampedMerges } from '../copy/unstamped.ts'
import { openLink, type RuleContext } from '../rule/context.ts'
import { alignSettings } from '../rule/settings.ts'
import { reportDeliveries } from './delivery-reports.ts'
import { Delivery } from './delivery.ts'
import { Follower, idleMs } from './follower.ts'
import { KeyQueue } from './key-queue.ts'
import { stepOfChange } from './step.ts'
import { synchronize } from './synchronize.ts'

export class Flow {
  readonly #delivery: Delivery
  readonly #scope: Scope
  readonly #follower: Follower
  #reported = { completeToMs: 0, atMs: -Infinity }
  #synchronized: Promise<void> | undefined

  private constructor(delivery: Delivery, scope: Scope) {
    this.#delivery = delivery
    this.#scope = scope
    this.#follower = new Follower(delivery.rule, delivery.direction, delivery.link.source, scope)
  }

  /** Fences the calls of all earlier runs. The flows of a two-way rule share a queue, which orders both sides' steps of a key. */
  static async open(rule: RuleContext, direction: FlowDirection, shared?: KeyQueue): Promise<Flow> {
    const scope = new Scope(rule.env.clock, { signal: rule.signal }, 'replicate')
    const link = await openLink({ ...rule, signal: scope.signal }, direction, false)
    rule.progress.setFlow(direction, { error: '' })
    const queue = shared ?? new KeyQueue((error) => scope.abort(asStoreError(error, 'replicate')))
    return new Flow(new Delivery(rule, direction, link, queue), scope)
  }

  /** Connects the flows of a two-way rule, before either follows. */
  static join(one: Flow, other: Flow): void {
    const merges = new UnstampedMerges()
    const connect = (flow: Flow, opposite: Flow): void => {
      const [link, back] = [flow.#delivery.link, opposite.#delivery.link]
      flow.#delivery.back = back
      link.merge = (object) => merges.merge({ link, back, seenToMs: opposite.#saved().completeToMs }, object)
    }
    connect(one, other)
    connect(other, one)
  }

  /** Runs until the rule's signal aborts or a call fails. `opposite` is the other flow of a two-way rule. */
  follow(opposite: Flow | undefined): Promise<void> {
    return this.#withBackgroundWork(async () => {
      // A synchronization can copy a deleted version back, so the deletes of both directions wait for its end.
      const flows = opposite === undefined ? [this] : [this, opposite]
      await withSignal(Promise.all(flows.map((flow) => flow.#synchronize())), this.#scope.signal)
      await this.#readFeed(() => false)
    })
  }

  /** Delivers at least the changes that are committed now. `between` runs after that, and then it delivers the rest. */
  drain(between: () => Promise<void>): Promise<void> {
    return this.#withBackgroundWork(async () => {
      await this.#catchUp()
      await between()
      await this.#catchUp()
      await this.#delivery.retryParked()
      await this.#report()
    })
  }

  #synchronize(): Promise<void> {
    this.#synchronized ??= this.#saved().phase === 'copying' ? synchronize(this.#delivery) : Promise.resolve()
    return this.#synchronized
  }

  #saved(): FlowProgress {
    return this.#delivery.rule.progress.flow(this.#delivery.direction)
  }

  #withBackgroundWork(work: () => Promise<void>): Promise<void> {
    const loops = [this.#follower.keepReporting(() => this.#report()), this.#follower.keepRetrying(() => this.#retry())]
    if (this.#delivery.direction === 'in') loops.push(reportDeliveries(this.#delivery))
    return this.#follower.run(work, loops, () => this.#delivery.drain())
  }

  async #catchUp(): Promise<void> {
    let left: number | undefined
    await this.#readFeed(({ remaining, changes }) => {
      left = left === undefined ? remaining.changes : left - changes.length
      return left <= 0 || remaining.changes === 0
    })
  }

  async #readFeed(isLast: (page: ChangePage) => boolean): Promise<void> {
    const { spec } = this.#delivery.rule
    await this.#follower.read(isLast, (change, done) => {
      const step = stepOfChange(change, spec)
      if (step === undefined) return done()
      return this.#delivery.add(step, async (copied) => {
        if (spec.twoWay) await this.#findConflict(change, copied)
        done()
      })
    })
    await this.#delivery.drain()
  }

  /** Two writes are concurrent if the destination had one of its own that the source's writer had not seen. */
  async #findConflict({ key, kind, previous }: Change, copied: Copied | undefined): Promise<void> {
    if (kind === 'update' || copied?.outcome !== 'applied' || copied.latest === undefined) return
    const { latest, version } = copied
    const isUnseen = latest.sequence > previous && latest.sequence !== version.sequence
    if (isUnseen && sideOfSequence(latest.sequence) === this.#delivery.link.session.pairing.side) {
      await this.#delivery.noteConflict(key, latest, version)
    }
  }

  async #report(): Promise<void> {
    const { rule, link } = this.#delivery
    const completeToMs = await this.#follower.save()
    // A report is also how the flow learns of a promotion.
    const atMs = rule.env.clock.monotonicMs()
    if (completeToMs <= this.#reported.completeToMs && atMs - this.#reported.atMs < idleMs) return
    await link.session.reportComplete(completeToMs, { signal: link.signal })
    this.#reported = { completeToMs, atMs }
  }

  async #retry(): Promise<void> {
    const { rule, link, direction } = this.#delivery
    // The source's settings may have changed since the run began.
    await alignSettings(link.source, link.destination, { ...rule.spec, direction }, link.signal).catch(
      (error: unknown) => {
        if (!isStoreError(error) || error.code !== 'PERMISSION_DENIED') throw error
      },
    )
    if (rule.parked.all(direction).length > 0) await this.#delivery.retryParked()
  }
}
