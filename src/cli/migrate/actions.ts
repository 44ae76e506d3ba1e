/** What the subcommands of `holdfast migrate` do. */

import { asStoreError, errorTable } from '../../model/errors.ts'
import { countsMore, migrationLimits } from '../../model/replication/migration.ts'
import { cancelMigration, finishMigration } from '../../replication/migration/admin/finish.ts'
import { findMigration, mustMigration, type Route, routeOf } from '../../replication/migration/admin/operator.ts'
import { leftBehind } from '../../replication/migration/admin/left-behind.ts'
import { type BucketPlan, fitOf, planBucket } from '../../replication/migration/admin/plan.ts'
import { startMigration } from '../../replication/migration/admin/start.ts'
import { parkedOf, statusOf, waitForAnswer } from '../../replication/migration/admin/status.ts'
import { type Difference, verifyMigration } from '../../replication/migration/admin/verify.ts'
import { ExitWith, parseTime, type Run, warn } from '../context.ts'
import { plural, showBytes, showName } from '../format.ts'
import { allMigrations, chooseBuckets, chooseRoutes, concurrencyOf, operatorOf, type SourceFlags } from './routes.ts'
import {
  showFit,
  showLeftBehind,
  showLosses,
  showParked,
  showPass,
  showPlan,
  showReport,
  showStatus,
  showStatuses,
  showWarnings,
} from './text.ts'
import { Watcher } from './watcher.ts'

/** Bounds the memory of `verify --json`. */
const differencesInJsonMax = 10_000

interface Outcome {
  readonly value: object
  readonly text: string
  readonly isGood: boolean
}

/** Prints the outcome for each bucket. With --all, a bucket that fails does not stop the others. */
class Outcomes {
  readonly #run: Run
  readonly #isAll: boolean
  readonly #values: object[] = []
  #exitCode = 0

  constructor(run: Run, { all }: SourceFlags) {
    this.#run = run
    this.#isAll = all === true
  }

  /** Undefined if `work` failed. */
  async attempt<T>(bucket: string, work: () => Promise<T>): Promise<T | undefined> {
    try {
      return await work()
    } catch (thrown) {
      if (!this.#isAll || this.#run.limits.signal.aborted) throw thrown
      const { code, message } = asStoreError(thrown, 'migrate')
      this.#run.surroundings.stderr.write(`holdfast: ${showName(`${bucket}: ${message}`)}\n`)
      this.#values.push({ bucket, error: { code, message } })
      this.#exitCode = errorTable[code].exit
      return undefined
    }
  }

  async add(bucket: string, work: () => Promise<Outcome>): Promise<void> {
    const outcome = await this.attempt(bucket, work)
    if (outcome === undefined) return
    this.#values.push(outcome.value)
    if (!this.#run.json) this.#run.print(outcome.text)
    if (!outcome.isGood) this.#exitCode ||= 1
  }

  end(summary?: Outcome): void {
    const whole = this.#isAll ? { buckets: this.#values } : this.#values[0]
    if (this.#run.json) this.#run.result({ ...whole, ...summary?.value }, '')
    else if (summary !== undefined) this.#run.print(summary.text)
    if (summary?.isGood === false) this.#exitCode ||= 1
    if (this.#exitCode !== 0) throw new ExitWith(this.#exitCode)
  }
}

export async function plan(
  run: Run,
  bucket: string | undefined,
  flags: SourceFlags & { quick?: boolean },
): Promise<void> {
  const [operator, outcomes] = [await operatorOf(run), new Outcomes(run, flags)]
  const options = {
    quick: flags.quick === true,
    concurrency: concurrencyOf(flags) ?? migrationLimits.concurrencyDefault,
  }
  const plans: BucketPlan[] = []
  for (const route of await chooseRoutes(run, operator, bucket, flags)) {
    await outcomes.add(route.bucket, async () => {
      const progress = run.progress(`reading ${route.bucket}`, undefined)
      const value = await planBucket(operator, route, { ...options, onBytes: (bytes) => progress.add(bytes) }).finally(
        () => progress.end(),
      )
      plans.push(value)
      return { value, text: showPlan(value), isGood: value.obstacle === null }
    })
  }
  const fit = await fitOf(operator, plans)
  outcomes.end({ value: fit, text: showFit(fit), isGood: fit.fits })
}

export async function start(
  run: Run,
  bucket: string | undefined,
  flags: SourceFlags & { wait?: boolean; ignoreCount?: boolean; interval?: string },
): Promise<void> {
  const [operator, outcomes, watcher] = [
    await operatorOf(run),
    new Outcomes(run, flags),
    new Watcher(run.surroundings, run.json),
  ]
  const intervalMs = flags.interval === undefined ? undefined : parseTime(flags.interval, '--interval')
  const settings = { concurrency: concurrencyOf(flags), intervalMs, isOfAll: flags.all }
  const routes = await chooseRoutes(run, operator, bucket, flags)
  if (routes[0]?.credentials.sessionToken !== undefined) {
    warn(run.surroundings, "the source's key is temporary: when it expires, repeat this command with a new one")
  }
  const started = []
  for (const route of routes) {
    const one = await outcomes.attempt(route.bucket, () => startMigration(operator, { ...route, ...settings }))
    if (one !== undefined) started.push(one)
  }
  for (const { job: asked, losses } of started) {
    const { bucket: name, target } = asked
    await outcomes.add(name, async () => {
      if (flags.wait !== true) {
        const lines = [
          `copying ${target} to ${name}: follow it with "holdfast migrate status ${name}"`,
          ...showLosses(losses),
        ]
        return { value: { ...statusOf(asked), losses }, text: lines.join('\n'), isGood: true }
      }
      const { job, answer } = await waitForAnswer(operator, asked, watcher.show).finally(() => watcher.end())
      const parkedVersions = await parkedOf(operator, job)
      const next = statusOf(job).isOffSiteCopy
        ? `${name} is read-only until you run "holdfast migrate finish ${name}".`
        : `${name} is read-only and keeps catching up. Stop the source's writers, then run "holdfast migrate finish ${name}", which adds locks and settings.`
      const lines = [
        `${name}: ${showPass(answer)}`,
        ...showParked(parkedVersions, answer.tally.parked),
        ...showLosses(losses),
        ...showWarnings(answer.evidence),
        next,
      ]
      return {
        value: { ...statusOf(job), losses, parkedVersions },
        text: lines.join('\n'),
        isGood: answer.tally.parked === 0 && (flags.ignoreCount === true || !countsMore(answer.evidence)),
      }
    })
  }
  outcomes.end()
}

export async function status(run: Run, bucket: string | undefined): Promise<void> {
  const operator = await operatorOf(run)
  if (bucket === undefined) {
    const buckets = (await allMigrations(operator)).map(statusOf)
    return run.result({ buckets }, showStatuses(buckets))
  }
  const job = await mustMigration(operator, bucket)
  const parkedVersions = await parkedOf(operator, job)
  run.result({ ...statusOf(job), parkedVersions }, showStatus(statusOf(job), parkedVersions))
}

export async function verify(
  run: Run,
  bucket: string | undefined,
  flags: SourceFlags & { deep?: boolean; ignoreCount?: boolean },
): Promise<void> {
  const [operator, outcomes] = [await operatorOf(run), new Outcomes(run, flags)]
  const options = { deep: flags.deep === true, concurrency: concurrencyOf(flags) ?? migrationLimits.concurrencyDefault }
  const compare = async (name: string, given?: Route): Promise<Outcome> => {
    const job = await (given === undefined ? mustMigration : findMigration)(operator, name)
    const route = given ?? (await routeOf(operator, await mustMigration(operator, name)))
    const known = job && statusOf(job)
    const progress = run.progress(`comparing ${name}`, known?.total?.bytes)
    const listed: Difference[] = []
    const onDifference = (difference: Difference): void => {
      const { kind, key, versionId, reason } = difference
      progress.end()
      if (!run.json) run.print(showName(`${kind.padEnd(10)}  ${key}  ${versionId}${reason ? `  ${reason}` : ''}`))
      else if (listed.length < differencesInJsonMax) listed.push(difference)
    }
    const facts = { isRunning: job !== undefined, isOffSiteCopy: known?.isOffSiteCopy === true }
    const onBytes = (bytes: number): void => progress.add(bytes)
    const result = await verifyMigration(operator, route, { ...options, ...facts, onDifference, onBytes }).finally(() =>
      progress.end(),
    )
    const { versions, bytes, differences, locksDue, evidence } = result
    const due = locksDue > 0 ? `; "finish" applies ${plural(locksDue, 'lock')}` : ''
    const text = `${name}: ${plural(differences, 'difference')} in ${plural(versions, 'version')} (${showBytes(bytes)})${due}`
    return {
      value: { bucket: name, deep: options.deep, ...result, listed },
      text: [...showWarnings(evidence), text].join('\n'),
      isGood: differences === 0 && (flags.ignoreCount === true || !countsMore(evidence)),
    }
  }
  if (flags.from === undefined) {
    for (const name of await chooseBuckets(operator, bucket, flags)) await outcomes.add(name, () => compare(name))
  } else {
    for (const route of await chooseRoutes(run, operator, bucket, flags))
      await outcomes.add(route.bucket, () => compare(route.bucket, route))
  }
  outcomes.end()
}

export async function finish(
  run: Run,
  bucket: string | undefined,
  flags: SourceFlags & { skipParked?: boolean; ignoreCount?: boolean },
): Promise<void> {
  const [operator, outcomes, watcher] = [
    await operatorOf(run),
    new Outcomes(run, flags),
    new Watcher(run.surroundings, run.json),
  ]
  const options = { skipParked: flags.skipParked === true, ignoreCount: flags.ignoreCount, onStatus: watcher.show }
  const others = flags.all === true ? await leftBehind(operator, await allMigrations(operator)) : []
  for (const name of await chooseBuckets(operator, bucket, flags)) {
    await outcomes.add(name, async () => {
      const value = await finishMigration(operator, name, options).finally(() => watcher.end())
      return { value, text: showReport(value), isGood: value.complete }
    })
  }
  const isGood = others.every(({ hasArrived }) => hasArrived)
  outcomes.end(others.length > 0 ? { value: { leftBehind: others }, text: showLeftBehind(others), isGood } : undefined)
}

export async function cancel(run: Run, bucket: string | undefined, flags: SourceFlags): Promise<void> {
  const [operator, outcomes] = [await operatorOf(run), new Outcomes(run, flags)]
  for (const name of await chooseBuckets(operator, bucket, flags)) {
    await outcomes.add(name, async () => {
      await cancelMigration(operator, name)
      const text = `cancelled the migration of ${name}: the bucket is writable, and keeps what has arrived`
      return { value: { bucket: name, cancelled: true }, text, isGood: true }
    })
  }
  outcomes.end()
}
