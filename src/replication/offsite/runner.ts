/** Runs a rule whose destination is an S3 store. Each run can begin after a crash at any step. */

import { isStoreError, StoreError } from '../../model/errors.ts'
import type { HttpHeaders, OpenHttpClient } from '../../ports/http/client.ts'
import { Scope, sleep } from '../../sdk/call/scope.ts'
import type { WanLink } from '../../sdk/wan/wan-link.ts'
import { Follower } from '../flow/follower.ts'
import { ParkedSteps } from '../flow/parked.ts'
import type { JobRunner, OpenLocal } from '../jobs/types.ts'
import { checkCursors, hold } from '../rule/cursors.ts'
import { RuleProgress } from '../rule/progress.ts'
import { type S3Destination, specOf, stateOf } from '../rule/rule.ts'
import { RuleTraffic } from '../rule/traffic.ts'
import type { S3Env } from '../s3/connection.ts'
import { OffsiteDelivery, type OffsiteRule } from './delivery.ts'
import { credentialsOf, Destination } from './destination.ts'
import { defaultSettleMs, keepRechecking, noteDoubt } from './rechecks.ts'
import { stepOfChange } from './step.ts'
import { synchronize } from './synchronize.ts'

/** How often an idle rule asks whether the store is there. Providers charge for each request. */
const checkMs = 60_000

function headerBytes(headers: HttpHeaders): number {
  return Object.entries(headers).reduce((sum, [name, value]) => sum + name.length + value.length + 4, 0)
}

/** A request does not wait for the rate, because its signature would age. It delays the next step instead. */
function metered(openHttp: OpenHttpClient, link: WanLink): OpenHttpClient {
  return (options) => {
    const http = openHttp(options)
    return {
      send: async (request, signal) => {
        const { target, headers, body = [] } = request
        link.record(
          'sent',
          body.reduce((sum, piece) => sum + piece.length, target.length + headerBytes(headers)),
        )
        const response = await http.send(request, signal)
        const bodyBytes =
          request.method === 'HEAD' ? 0 : Number(/^\d{1,7}$/.exec(response.headers['content-length'] ?? '') ?? 0)
        link.record('received', headerBytes(response.headers) + bodyBytes)
        return response
      },
      close: () => http.close(),
    }
  }
}

async function keepChecking({ env, destination }: OffsiteRule, signal: AbortSignal): Promise<never> {
  for (;;) {
    await sleep(env.clock, checkMs, signal)
    await destination.check({ signal })
  }
}

function follow(rule: OffsiteRule, settleMs: number): Promise<void> {
  const { env, source, spec, progress } = rule
  const scope = new Scope(env.clock, { signal: rule.signal }, 'replicate')
  const delivery = new OffsiteDelivery(rule, scope, () => noteDoubt(progress))
  const follower = new Follower(rule, 'out', source, scope)
  const loops = [
    follower.keepReporting(() => follower.save()),
    follower.keepRetrying(() => delivery.retryParked()),
    keepRechecking(delivery, settleMs),
    keepChecking(rule, scope.signal),
  ]
  const work = async (): Promise<void> => {
    if (progress.flow('out').phase === 'copying') await synchronize(delivery)
    await follower.read(
      () => false,
      (change, done) => delivery.add(stepOfChange(change, spec.deletes, progress.state.isMirror), done),
    )
  }
  return follower.run(work, loops, () => delivery.drain())
}

/** Returns when the rule's situation may have changed. */
async function runPhase(rule: OffsiteRule, settleMs: number): Promise<void> {
  const { job, spec, source, destination, progress, parked, signal } = rule
  if ((await source.store.replica.pairing(source.bucket, { signal }))?.id !== spec.pairId) {
    throw new StoreError(
      'CONDITION_FAILED',
      `${job.bucket} is no longer paired for this rule: remove the rule and add it again`,
    )
  }
  noteDoubt(progress)
  await checkCursors(rule, {
    source: () => source,
    isCopyEmpty: async () => (await destination.firstKey({ signal })) === undefined,
  })
  if (progress.state.held !== '') {
    // A delete from before a restore could remove what only the copy has. The next comparison finds the other steps again.
    parked.clear()
    progress.setState({ rechecks: undefined })
    return hold(rule)
  }
  await destination.check({ signal })
  progress.setFlow('out', { error: '' })
  await follow(rule, settleMs).catch((error: unknown) => {
    // The next phase resynchronizes, or holds the rule.
    if (!isStoreError(error) || error.code !== 'CHANGED') throw error
  })
}

/** `settleMs`: how late a write can arrive. */
export function offsiteRunner(
  drivers: Pick<S3Env, 'crypto' | 'openHttp'>,
  openLocal: OpenLocal,
  settleMs: number = defaultSettleMs,
): JobRunner {
  return async (run) => {
    const { env, job, signal } = run
    const spec = specOf(job)
    const traffic = new RuleTraffic(env, spec.bytesPerSecond, stateOf(job).traffic)
    const progress = new RuleProgress(run, traffic)
    const parked = await ParkedSteps.load(run, progress)
    const s3Env = { ...env, crypto: drivers.crypto, openHttp: metered(drivers.openHttp, traffic.remote) }
    const destination = new Destination(s3Env, spec.s3 as S3Destination, spec.prefix, {
      credentials: credentialsOf(run.secret),
      onTrouble: (error) => progress.setFlow('out', { error: error?.message ?? '' }),
    })
    const source = { store: openLocal(traffic.local), bucket: job.bucket }
    try {
      for (;;) await runPhase({ env, job, spec, signal, progress, parked, traffic, source, destination }, settleMs)
    } finally {
      destination.close()
      await source.store.close()
    }
  }
}
