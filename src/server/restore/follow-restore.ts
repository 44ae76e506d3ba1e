/**
 * Lets a machine follow a restore that ran on another machine.
 *
 * The old members may still be a majority, so a member asks every server for a leader of a later cluster incarnation.
 * Invariant: a meta directory is moved aside only if the operator has named the source of the restore, or if the restored
 * history reaches at least as far. Otherwise the machine stops, and the operator decides.
 */

import { onAbort } from '../../base/async/on-abort.ts'
import { asStoreError, isStoreError, StoreError } from '../../model/errors.ts'
import { sleep } from '../../sdk/call/scope.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { DataDirectory } from '../directories.ts'
import type { Enrollment } from '../enrollment/enrollment.ts'
import { MachineFiles } from '../enrollment/files.ts'
import { LeaderLink, type SignedRequest } from '../enrollment/leader-link.ts'
import { isOutage } from '../enrollment/outage.ts'
import type { EnrollmentEnv, MachineKey } from '../enrollment/ports.ts'
import { checkNotOutdated, metaIdentity, metaName, moveMetaAside } from '../member/meta-directory.ts'
import type { SavedState } from '../start/saved-state.ts'
import { OldDirectory } from './old-directory.ts'
import { forgottenAt } from './restore-machine.ts'

type News = holdfast.v1.RestoreStatus
type Answer = Promise<holdfast.v1.CheckInReply>

const pollMs = 5000
/** A copy of a machine can check in while the machine itself is restored, so the question is still asked now and then. */
const skippedPollsMax = 60
const leaderlessPollMs = 1000
/** A leader of release 0.4 refuses the question, and logs that. */
const refusedPollMs = 600_000

export interface FollowerParts {
  readonly env: EnrollmentEnv
  readonly data: DataDirectory
  readonly state: Pick<SavedState, 'current' | 'update'>
  readonly enrollment: Pick<Enrollment, 'assignment' | 'presentServers' | 'refusedBy'>
  readonly say: (line: string) => void
  /** Creates a token at these members with the machine's own credentials, and joins with it. No node is running. */
  rejoin(addresses: readonly string[]): Promise<void>
  /** Reports the machine's backups and journals to these members. */
  reportFiles(addresses: readonly string[], signal: AbortSignal): Promise<void>
  /** Creates the preset buckets and applies the file of `--apply`, as a start does. */
  applyPresets?(addresses: readonly string[], signal: AbortSignal): Promise<void>
}

export class RestoreFollower {
  readonly #parts: FollowerParts
  readonly #files: MachineFiles
  readonly #key: MachineKey
  /** The storage nodes with which the machine was started. */
  readonly #storageIds: string
  #isRefused = false
  #outdatedRounds = 0

  constructor(parts: FollowerParts) {
    this.#parts = parts
    this.#files = new MachineFiles(parts.env)
    this.#key = this.#files.readKey()
    this.#storageIds = parts.enrollment.assignment.storageIds.join()
  }

  /** Runs the machine. Resolves to true if it has stopped in order to follow a restore, and must be started again. */
  async run(machine: { run(signal: AbortSignal): Promise<void> }, signal: AbortSignal): Promise<boolean> {
    const { env, data, state } = this.#parts
    const link = new LeaderLink(env, this.#files.readCa(), env.log)
    const ended = new AbortController()
    const running = ended.signal
    // Node.js keeps a signal of `AbortSignal.any` until it aborts, which that of a simulated crash never does.
    const stopListening = onAbort(signal, () => ended.abort())
    if (signal.aborted) ended.abort()
    const before = state.current.incarnation ?? (await this.#ownIncarnation())
    const watching = this.#watch(link, before, running).finally(() => ended.abort())
    try {
      const [outcome] = await Promise.allSettled([machine.run(running).finally(() => ended.abort())])
      let news = await watching
      if (outcome.status === 'rejected') news ??= await this.#explain(outcome.reason, link, before, signal)
      if (signal.aborted) return false
      if (news === undefined) return outcome.status === 'rejected'
      const isOutdated = ((await this.#ownIncarnation()) ?? 0) < news.incarnation && !(await data.isEmpty(metaName))
      await this.#follow(news, isOutdated ? await moveMetaAside(data, 'before-restore') : undefined, signal)
      return true
    } finally {
      stopListening()
      await link.close()
    }
  }

  /**
   * A restored cluster may refuse the machine or its meta node before the next question is due. Rejects unless it can follow.
   * Resolves to undefined if the leader that refused it has gone, as that of `--restore` does after a moment.
   */
  async #explain(
    failure: unknown,
    link: LeaderLink,
    before: number | undefined,
    signal: AbortSignal,
  ): Promise<News | undefined> {
    const { state, enrollment, say } = this.#parts
    const { refusedBy } = enrollment
    const answers = refusedBy === undefined ? [] : [link.exchange(refusedBy, this.#question, signal)]
    if (answers.length > 0 && (await this.#latestOf(answers)) === undefined && !this.#isRefused) {
      say(`the leader at ${refusedBy} has refused this machine and no longer answers, so the machine starts again`)
      return undefined
    }
    const news = await this.#ask(link, signal, answers).catch(() => undefined)
    if (news === undefined) throw failure
    if (await this.#mustRestart(news, state.current.incarnation ?? before)) return news
    if (await this.#isCovered(news).catch(() => false)) return news
    await this.#checkNotOutdated(news, signal)
    throw failure
  }

  async #checkNotOutdated({ incarnation, members }: News, signal: AbortSignal): Promise<void> {
    const { env, data, state } = this.#parts
    await checkNotOutdated(data, incarnation).catch(async (error: unknown) => {
      // The operator may now choose this machine's history, which must then win.
      await state.update({ seenIncarnation: incarnation }).catch(() => undefined)
      // Its storage nodes may never have registered, and the restored cluster would then know of no later changes.
      const addresses = members.map(({ address }) => address)
      await this.#parts.reportFiles(addresses, signal).catch((cause: unknown) => {
        env.log.warn('backups not reported', { reason: asStoreError(cause, 'report the backups').message })
      })
      throw error
    })
  }

  get #isWitness(): boolean {
    return this.#parts.enrollment.assignment.role === 'witness'
  }

  async #ownIncarnation(): Promise<number | undefined> {
    const identity = await metaIdentity(this.#parts.data).catch(() => undefined)
    return identity?.clusterId ? identity.clusterIncarnation : undefined
  }

  /** Resolves when the machine must restart, or to undefined when `signal` aborts. Never rejects. */
  async #watch(link: LeaderLink, before: number | undefined, signal: AbortSignal): Promise<News | undefined> {
    const { env, state } = this.#parts
    while (!signal.aborted) {
      const news = await this.#ask(link, signal).catch(() => undefined)
      const known = state.current.incarnation ?? before
      if (news !== undefined && (await this.#mustRestart(news, known))) return news
      // A full filesystem must not stop the machine. The next round tries again.
      const isNoted = news !== undefined && (await this.#note(news, known, signal).catch(() => false))
      const idleMs = this.#isRefused ? refusedPollMs : leaderlessPollMs
      await sleep(env.clock, news === undefined ? idleMs : pollMs, signal).catch(() => undefined)
      if (isNoted) await this.#whileAllPresent(news, signal).catch(() => undefined)
    }
    return undefined
  }

  /** A server that checks in with this machine's leader runs no restored cluster. */
  async #whileAllPresent({ incarnation, servers }: News, signal: AbortSignal): Promise<void> {
    const { env, enrollment } = this.#parts
    for (let skipped = 0; skipped < skippedPollsMax; skipped++) {
      const present = enrollment.presentServers(incarnation)
      if (present.join() !== servers.join()) return
      if (!enrollment.assignment.members.every(({ address }) => present.includes(address))) return
      await sleep(env.clock, pollMs, signal)
    }
  }

  readonly #question = (): SignedRequest => ({
    key: this.#key,
    request: { clusterId: this.#parts.enrollment.assignment.clusterId, asksRestoreStatus: true },
  })

  async #ask(link: LeaderLink, signal: AbortSignal, earlier: readonly Answer[] = []): Promise<News | undefined> {
    const { member, members } = this.#parts.enrollment.assignment
    const addresses = [
      ...new Set([...members.map(({ address }) => address), ...(this.#parts.state.current.servers ?? [])]),
    ]
    // Any other machine loses its leader as soon as the members follow.
    const answers =
      member === undefined
        ? [link.checkIn(addresses, this.#question, signal)]
        : addresses.map((one) => link.exchange(one, this.#question, signal))
    return await this.#latestOf([...answers, ...earlier])
  }

  /** The answer of the leader with the highest cluster incarnation. */
  async #latestOf(asked: readonly Answer[]): Promise<News | undefined> {
    const outcomes = await Promise.allSettled(asked)
    this.#isRefused = outcomes.some(
      (one) => 'reason' in one && isStoreError(one.reason) && one.reason.code === 'INVALID_ARGUMENT',
    )
    const answers = outcomes.flatMap((one) => ('value' in one && one.value.restoreStatus) || []) as News[]
    return answers.sort((a, b) => b.incarnation - a.incarnation)[0]
  }

  async #mustRestart(news: News, known: number | undefined): Promise<boolean> {
    const own = await this.#ownIncarnation()
    // The directory of a witness holds no change that could be lost.
    if (own !== undefined && own < news.incarnation) return own < news.chosenIncarnation || this.#isWitness
    if (known === undefined || news.incarnation <= known) return false
    // Its nodes and gateways may remember the revocations and keys of the history that was given up.
    if (known < news.chosenIncarnation) return true
    const { members } = this.#parts.enrollment.assignment
    const isReachable = news.members.some(({ address }) => members.some((one) => one.address === address))
    return news.isAdmitted && (!isReachable || news.storageIds.join() !== this.#storageIds)
  }

  /** True if the meta directory is outdated, and has no entry beyond the restored history. Its node has stopped. */
  async #isCovered({ isAdmitted, sourceIncarnation, sourceIndex }: News): Promise<boolean> {
    const { data } = this.#parts
    if (!isAdmitted || (await this.#ownIncarnation()) !== sourceIncarnation) return false
    return (await OldDirectory.read(data.metaStores(metaName), metaName)).lastIndex <= sourceIndex
  }

  /** Resolves to true if the machine belongs to the cluster of `news`. */
  async #note(news: News, known: number | undefined, signal: AbortSignal): Promise<boolean> {
    const { state } = this.#parts
    const { incarnation, servers } = news
    const own = await this.#ownIncarnation()
    if (incarnation > (own ?? incarnation) && ++this.#outdatedRounds === 2) {
      // The machine would have stopped by now, unless the old members are still a majority.
      await this.#checkNotOutdated(news, signal).catch(({ message }: Error) => this.#parts.say(message))
    }
    if (!news.isAdmitted || incarnation < (known ?? 0) || incarnation !== (own ?? incarnation)) return false
    const isRestored = incarnation > (known ?? 1)
    await state.update({ incarnation, servers, ...(isRestored && forgottenAt(incarnation)) })
    if (isRestored)
      await this.#parts.applyPresets?.(
        news.members.map(({ address }) => address),
        signal,
      )
    return true
  }

  async #follow(news: News, aside: string | undefined, signal: AbortSignal): Promise<void> {
    const { state, say } = this.#parts
    const { incarnation } = news
    const members = news.members.map(({ id, address }) => ({ id, address }))
    const kept = aside === undefined ? '' : `. Its former metadata is kept in ${aside}`
    say(`the cluster was restored as incarnation ${incarnation}, and this machine follows it${kept}`)
    const saved = this.#files.read()
    if (news.isUnknown) {
      // If this fails, a start with --join and a token joins again.
      await state.update({ refusal: 'unknown' })
      await this.#rejoin(
        members.map(({ address }) => address),
        signal,
      )
    } else if (saved !== undefined) {
      const { member, ...rest } = saved.assignment
      const storageIds = news.isAdmitted ? news.storageIds : rest.storageIds
      // The machine may already have become a member of the restored cluster.
      const assignment = {
        ...rest,
        members,
        storageIds,
        ...(saved.incarnation === incarnation && member && { member }),
      }
      await this.#files.save({ ...saved, assignment, incarnation })
    }
    await state.update(forgottenAt(incarnation))
  }

  /** Waits without limit, because the operator may start the restored machine much later. */
  async #rejoin(addresses: readonly string[], signal: AbortSignal): Promise<void> {
    const { env, say } = this.#parts
    for (let isFirst = true; ; isFirst = false) {
      try {
        return await this.#parts.rejoin(addresses)
      } catch (cause) {
        const error = asStoreError(cause, 'join it')
        if (signal.aborted || !isOutage(error)) {
          const problem = `the restored cluster does not know this machine (${error.message})`
          const advice = `join again with --join ${addresses[0]} and a new ${this.#isWitness ? 'witness' : 'server'} token`
          throw new StoreError('NOT_FOUND', `${problem}: ${advice}`, { cause })
        }
        if (isFirst) say(`this machine waits for the restored cluster at ${addresses.join(', ')}: ${error.message}`)
        await sleep(env.clock, pollMs, signal)
      }
    }
  }
}
