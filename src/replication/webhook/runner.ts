/** Runs a webhook's job: it follows each subscribed bucket, and saves how far the delivery has come. */

import type { FlowProgress } from '../../model/replication/jobs.ts'
import {
  type Gap,
  parseSubscriptions,
  parseWebhookState,
  positionOf,
  type WebhookFormat,
  type WebhookState,
} from '../../model/replication/webhooks.ts'
import type { OpenPoster } from '../../ports/http/poster.ts'
import { sleep } from '../../sdk/call/scope.ts'
import type { JobRun, JobRunner } from '../jobs/types.ts'
import { BucketFollower } from './follower.ts'
import { parseSecret } from './secret.ts'
import { Sender, type SenderParts } from './sender.ts'

/** After a crash, the events of about this time are sent again. */
const saveMs = 500

/** The leader reads the backlog from the buckets' feeds and the saved positions, so the flow has no cursor or counts. */
export function webhookFlow(completeToMs: number, error: string): FlowProgress {
  const counts = { copyObjects: 0, copyBytes: 0, feedChanges: 0, feedBytes: 0 }
  return { direction: 'out', phase: 'following', cursor: '', completeToMs, ...counts, error }
}

class WebhookRun {
  readonly #run: JobRun
  readonly #sender: Sender
  readonly #followers: readonly BucketFollower[]
  #lastGap: Gap | undefined
  #saved = ''

  constructor(run: JobRun, sender: Sender, format: WebhookFormat) {
    const { store, job, signal, env } = run
    const state = parseWebhookState(job.state)
    const onGap = (gap: Gap): void => {
      env.log.error('webhook events were lost', { ...gap })
      env.metrics.count('holdfast_webhook_gaps_total')
      this.#lastGap = gap
    }
    const parts = { store, sender, webhook: job.name, format, signal, onGap }
    this.#run = run
    this.#sender = sender
    this.#lastGap = state.lastGap
    this.#followers = parseSubscriptions(job.spec).map((one) => new BucketFollower(parts, one, positionOf(one, state)))
  }

  async run(): Promise<void> {
    try {
      await Promise.all([this.#keepSaving(), ...this.#followers.map((follower) => follower.run())])
    } catch (error) {
      await this.#save().catch(() => undefined) // the next run then repeats more events
      if (!this.#run.signal.aborted) throw error
    }
  }

  async #keepSaving(): Promise<never> {
    const { env, signal } = this.#run
    for (;;) {
      await sleep(env.clock, saveMs, signal)
      await this.#save()
    }
  }

  async #save(): Promise<void> {
    const positions = this.#followers.map(({ position }) => position)
    const state = JSON.stringify({ positions, lastGap: this.#lastGap } satisfies WebhookState)
    const { error } = this.#sender
    if (state + error === this.#saved) return
    const times = this.#followers.flatMap(({ hasEnded, position }) => (hasEnded ? [] : position.completeToMs))
    const completeToMs = times.length === 0 ? 0 : Math.min(...times)
    await this.#run.save({ state, flows: [webhookFlow(completeToMs, error)] })
    this.#saved = state + error
  }
}

export function webhookRunner(openPoster: OpenPoster, crypto: SenderParts['crypto']): JobRunner {
  return async (run) => {
    const { signingSecret, token, format = 's3', ...target } = parseSecret(run.secret)
    const poster = openPoster(target)
    try {
      await new WebhookRun(run, new Sender({ env: run.env, crypto, poster, signingSecret, token }), format).run()
    } finally {
      poster.close()
    }
  }
}
