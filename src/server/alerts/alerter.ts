/**
 * Sends the alerts of one server (docs/design/alerts.md). It runs from before the checks of a start until the exit.
 *
 * Invariant: a delivery waits for no leader and for no disk.
 */

import { withTimeout } from '../../base/async/timeout.ts'
import { composeMessage } from '../../core/alerts/message.ts'
import { activeMutes } from '../../core/alerts/mutes.ts'
import { type News, removalNews, testNews } from '../../core/alerts/records.ts'
import { AlertTracker, type Assessment } from '../../core/alerts/tracker.ts'
import { timingOf } from '../../model/alerts/code-policy.ts'
import {
  type AlertSettings,
  type Condition,
  type Observation,
  syncLimits,
  type SyncReply,
} from '../../model/alerts/sync.ts'
import type { AlertTargetSettings } from '../../model/alerts/targets.ts'
import type { ActionInput } from '../../model/enrollment/machine-actions.ts'
import type { StoreError } from '../../model/errors.ts'
import type { Timer } from '../../ports/clock.ts'
import { type Task, taskOf, type WithTasks } from '../../ports/tasks.ts'
import { sleep } from '../../sdk/call/scope.ts'
import { AlertCache, nothingSaved, type SavedAlerts } from './cache.ts'
import { AlertMembers } from './members.ts'
import type { AlertEnv, AlertMembership } from './ports.ts'
import { RemovedTargets } from './removed-targets.ts'
import { PlannedRestarts } from './restarts.ts'
import { send, type Sent } from './send.ts'
import { Target } from './target.ts'

const pollMs = 10_000
/** A silent member or a hung drive delays a stop by at most this. */
const stopMs = 2000
const hourMs = 3_600_000
/** Longer than the pause of systemd or Docker between two starts. */
const windowMs = 90_000
/** A server that has run for this long is in no restart loop. */
const steadyMs = 5 * 60_000
const testsKeptMax = 32

export class Alerter {
  /** The last line that the server has printed. It explains a start that hangs. */
  lastLine = ''
  /** The console's public URL, or empty. */
  consoleUrl: () => string = () => ''
  readonly #env: AlertEnv
  readonly #cache: AlertCache
  readonly #members: AlertMembers
  readonly #restarts: PlannedRestarts
  readonly #removed: RemovedTargets
  readonly #startMs: number
  readonly #tracker = new AlertTracker()
  /** By request id. */
  readonly #tests = new Map<string, Promise<Sent>>()
  #saved: SavedAlerts
  #process: WithTasks = {}
  #targets: readonly Target[] = []
  #observation: Observation | undefined
  /** Since the last observation. It counts polls, so that a pause of this process is no outage. */
  #unobservedMs = 0
  #timer: Timer | undefined
  #stopped: Promise<void> | undefined

  constructor(env: AlertEnv) {
    this.#env = env
    this.#startMs = env.clock.monotonicMs()
    this.#cache = new AlertCache(env, () => ({
      ...this.#saved,
      records: this.#targets.flatMap(({ isHeartbeat, record }) => (isHeartbeat ? [] : record)),
      wasStopped: this.#restarts.phase === 'stopping',
    }))
    this.#saved = this.#cache.read()
    this.#restarts = new PlannedRestarts(env.clock, this.#saved.wasStopped)
    this.#removed = new RemovedTargets(env.clock)
    this.#members = new AlertMembers(
      env,
      () => ({ records: this.#addressed.map(({ record }) => record), restartMs: this.#restarts.ownMs }),
      (reply) => this.#heard(reply),
    )
    this.#use(this.#saved)
  }

  get #task(): Task {
    return taskOf(this.#process, 'send alerts')
  }

  get #addressed(): Target[] {
    return [...this.#targets, ...this.#removed.untold()]
  }

  get #periodMs(): number {
    return Math.min(pollMs, ...this.#saved.targets.flatMap(({ settings }) => settings.heartbeatMs ?? []))
  }

  /** Call it at each start of the machine's nodes. */
  follow(membership: AlertMembership, own: WithTasks): void {
    this.#process = own
    if (this.#stopped === undefined) this.#members.membership = membership
  }

  /** Takes the settings of a check-in. */
  configure(json: string): void {
    const assignment = this.#members.membership?.assignment
    if (assignment === undefined) return
    const { clusterId, name: machine } = assignment
    const { targets, mutes } = json === '' ? nothingSaved : (JSON.parse(json) as AlertSettings)
    // Only a machine that had a target before a restore is part of the original cluster.
    const isOriginal = targets.some(({ id, isSuspended }) => isSuspended && this.#targetOf(id) !== undefined)
    const active = targets.filter(({ isSuspended }) => isOriginal || !isSuspended)
    if (clusterId === this.#saved.clusterId) this.#removed.update(this.#targets, targets)
    this.#use({ ...this.#saved, clusterId, machine, targets: active, mutes })
  }

  #targetOf(id: string): Target | undefined {
    return this.#targets.find(({ assigned }) => assigned.id === id)
  }

  #use(saved: SavedAlerts): void {
    this.#saved = saved
    this.#targets = saved.targets.map((one) => this.#targetOf(one.id) ?? new Target(this.#env.clock, one))
    for (const record of saved.records) this.#targetOf(record.target)?.adopt(record, Number.POSITIVE_INFINITY)
    this.#cache.saveSoon()
    this.#poll()
  }

  ready(): void {
    this.#restarts.ready()
    this.#poll()
  }

  /** A server without a target has no timer and makes no call. */
  #poll(): void {
    if (this.#addressed.length === 0 || this.#stopped !== undefined) return
    this.#members.poll()
    const periodMs = this.#periodMs
    this.#timer ??= this.#env.clock.after(periodMs, () => {
      this.#timer = undefined
      this.#unobservedMs += periodMs
      this.#poll()
      this.#checkLeader()
    })
  }

  #isMuted(code: string): boolean {
    return activeMutes(this.#saved.mutes, this.#env.clock.wallMs()).some((mute) => mute.code === code)
  }

  #checkLeader(): void {
    const finding = { code: 'NO_QUORUM', severity: 'critical', subject: '', machine: '' }
    if (this.#unobservedMs < (timingOf(finding)?.delayMs ?? 0)) return
    this.#observation = undefined
    if (this.#restarts.ownMs > 0 || this.#isMuted(finding.code)) return
    const isStuck = this.#restarts.phase === 'starting' && this.lastLine !== ''
    const summary = [
      `machine ${this.#saved.machine} reaches no meta leader, so its clients cannot read or write. Unless only this machine is cut off, the cluster has lost its quorum`,
      ...this.#members.problems(),
      ...(isStuck ? [`its server is not ready, and last printed: ${this.lastLine}`] : []),
    ].join('; ')
    const condition = { ...finding, summary: summary.slice(0, syncLimits.summaryMax) }
    this.#act(this.#tracker.raise(condition, this.#env.clock.wallMs() - this.#unobservedMs))
  }

  #heard({ records, restarts, observation }: SyncReply): void {
    this.#restarts.heard(restarts)
    const adopted = records.filter((record) =>
      this.#addressed.find(({ assigned }) => assigned.id === record.target)?.adopt(record, this.#periodMs),
    )
    if (adopted.length > 0) this.#cache.saveSoon()
    if (observation === undefined || this.#stopped !== undefined) return
    const { conditions, maintained } = observation
    this.#restarts.seen(observation.reporting)
    const isStarting = this.#restarts.ownMs > 0
    const isPlanned = ({ code, machine }: Condition): boolean => {
      if (machine === '') return isStarting && code !== 'CHUNKS_LOST'
      return maintained.includes(machine) || this.#restarts.has(machine)
    }
    const assessment = this.#tracker.step({
      conditions,
      // Nothing is known about the time of an outage.
      elapsedMs: Math.min(this.#unobservedMs, 2 * pollMs),
      wallMs: this.#env.clock.wallMs(),
      reported: this.#targets.flatMap(({ record }) => [...record.open, ...record.missed]),
      isMuted: ({ code }) => this.#isMuted(code),
      isPlanned,
      hasPlannedWork: maintained.length > 0,
    })
    this.#observation = observation
    this.#unobservedMs = 0
    this.#task.succeeded()
    this.#act(assessment)
  }

  #act(assessment: Assessment): void {
    const isCritical = [...assessment.due, ...assessment.pending, ...assessment.effects].some(
      ({ severity, isDrill }) => severity === 'critical' && isDrill !== true,
    )
    const isFailing = this.#targets.some(({ isHeartbeat, record }) => !isHeartbeat && record.error !== '')
    for (const target of this.#targets.filter(({ isIdle }) => isIdle)) {
      const beats = !isCritical && !isFailing && target.isHeartbeatDue(this.#periodMs)
      const news = target.isHeartbeat ? beats && testNews : target.news(assessment)
      if (news) this.#deliverWithLease(target, news).catch((error: unknown) => this.#task.failed(error))
    }
    for (const target of this.#removed.untold().filter(({ isIdle }) => isIdle))
      this.#deliverWithLease(target, removalNews).catch((error: unknown) => this.#task.failed(error))
  }

  async #deliverWithLease(target: Target, news: News): Promise<void> {
    const { record } = target
    target.isSending = true
    try {
      if (!(await this.#members.lease(record.target)) || target.record !== record) return
      await this.#deliver(target, news)
    } finally {
      target.isSending = false
    }
    await this.#members.tellAll([target.record])
  }

  #send(target: string, settings: AlertTargetSettings, news: News): Promise<Sent> {
    const { clusterId, machine } = this.#saved
    const context = { clusterId, machine, target, wallMs: this.#env.clock.wallMs(), observation: this.#observation }
    return send(this.#env, settings, composeMessage(news, { ...context, consoleUrl: this.consoleUrl() }))
  }

  async #deliver(target: Target, news: News): Promise<void> {
    const { name, settings } = target.assigned
    const sent = await this.#send(name, settings, news)
    if (sent.error !== '') this.#env.log.warn('alert not delivered', { target: name, reason: sent.error })
    target.settle(news, sent, this.#saved.machine)
    this.#cache.saveSoon()
  }

  /** Resolves to the error, or to the empty text. */
  async test({ requestId, name, settings }: ActionInput<'testAlert'>): Promise<string> {
    const sending = this.#tests.get(requestId) ?? this.#send(name, settings, testNews)
    const [oldest = ''] = this.#tests.set(requestId, sending).keys()
    if (this.#tests.size > testsKeptMax) this.#tests.delete(oldest)
    const { error } = await sending
    if (error === '') this.#targets.find(({ assigned }) => assigned.name === name)?.retrySoon()
    return error
  }

  /** The next start may then be unable to read the targets, so this run must send. */
  get #mayHaveLostDrive(): boolean {
    return this.#cache.hasWritten || this.#env.clock.monotonicMs() - this.#startMs > steadyMs
  }

  #save(): Promise<boolean> {
    return withTimeout(this.#env.clock, stopMs, this.#cache.save(), () => false)
  }

  /** The server was told to stop. */
  stop(): Promise<void> {
    this.#restarts.stop()
    return this.#close()
  }

  #close(): Promise<void> {
    this.#timer?.cancel()
    if (this.#stopped !== undefined) return this.#stopped
    const told = Promise.all([this.#targets.length > 0 && this.#members.tellAll(), this.#cache.save()])
    this.#stopped = withTimeout(this.#env.clock, stopMs, told, () => undefined).then(() => this.#members.close())
    return this.#stopped
  }

  /** The server ends with an error. Its service manager starts it again within seconds, so it says so once an hour, unless a person watches its output. */
  async fail(error: StoreError, isWatched: boolean, signal: AbortSignal): Promise<void> {
    const { clock } = this.#env
    // A machine that has left the cluster keeps no secret of it.
    if (error.details.reason === 'machine-removed') this.#use(nothingSaved)
    await this.#close()
    const targets = this.#targets.filter(({ isHeartbeat }) => !isHeartbeat)
    const [{ machine, failureReportedMs }, sinceMs, code] = [this.#saved, clock.wallMs(), 'SERVER_FAILED']
    if (isWatched || targets.length === 0 || this.#isMuted(code) || Math.abs(sinceMs - failureReportedMs) < hourMs)
      return
    this.#saved = { ...this.#saved, failureReportedMs: sinceMs }
    // If the time cannot be saved, only a start at the beginning of an hour sends, and it outlasts that window.
    const leftMs = (await this.#save()) || this.#mayHaveLostDrive ? 0 : windowMs - (sinceMs % hourMs)
    if (leftMs < 0) return
    const summary = `the server of machine ${machine} cannot run: ${error.message}`.slice(0, syncLimits.summaryMax)
    const firing = [{ code, severity: 'critical', subject: machine, machine, summary, sinceMs }]
    this.#observation = undefined
    await Promise.all(targets.map((target) => this.#deliver(target, { firing, resolved: [], reason: 'firing' })))
    // The network may not be up yet at boot, so a start tries again soon.
    if (targets.every(({ record }) => record.error !== ''))
      this.#saved = { ...this.#saved, failureReportedMs: sinceMs - hourMs + windowMs }
    await Promise.all([this.#save(), sleep(clock, leftMs, signal).catch(() => undefined)])
  }
}
