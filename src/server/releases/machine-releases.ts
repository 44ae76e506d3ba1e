/**
 * A machine's part in a rolling upgrade: it reports its releases, restarts on request, and records a release that serves.
 *
 * Invariants: a server that may not be started again never stops itself. Until a new release is recorded, any restart
 * goes back. A trial ends without the command that began it. Only the monotonic clock is read.
 */

import { Mutex } from '../../base/async/mutex.ts'
import { toHex } from '../../base/bytes.ts'
import type { ActionHandlers } from '../../model/enrollment/machine-actions.ts'
import { asStoreError } from '../../model/errors.ts'
import {
  compareReleases,
  type Release,
  releaseProblem,
  type ReleaseState,
  type RestartRequest,
  rollLimits,
} from '../../model/releases/release.ts'
import type { Env } from '../../ports/env.ts'
import { taskOf } from '../../ports/tasks.ts'
import { sleep } from '../../sdk/call/scope.ts'
import { chooseRelease, readRelease, releaseFileNames, type ReleaseFiles, requestTrial } from './files.ts'

export interface ReleasePorts extends Pick<ReleaseState, 'running' | 'startedBy'> {
  readonly env: Pick<Env, 'clock' | 'entropy' | 'tasks'>
  readonly files: ReleaseFiles
  readonly say: (line: string) => void
  installed(): readonly Release[]
  /** Tests the machine's own processes. Resolves to the first fault, or to an empty text. */
  problem(): Promise<string>
  /** Stops the server gracefully, so that its service manager starts it again. */
  restart(): void
}

const scanMs = 15_000
const trialPollMs = 500
/** Lets the answer to a request leave before the stop. */
const answerMs = 250

export class MachineReleases {
  readonly #ports: ReleasePorts
  readonly #run: string
  readonly #changing = new Mutex()
  #found: Pick<ReleaseState, 'chosen' | 'installed'> & { readonly tried: string }
  #phase: 'starting' | 'ready' | 'stopping' = 'starting'
  #isScanned = false
  #problem = ''
  #lease = { roll: '', untilMs: 0 }
  #servesSinceMs: number | undefined
  #isApproved = false

  constructor(ports: ReleasePorts) {
    this.#ports = ports
    this.#run = toHex(ports.env.entropy.bytes(8))
    this.#found = { chosen: ports.running, installed: [], tried: '' }
  }

  get state(): ReleaseState {
    const { running, startedBy, env } = this.#ports
    const { chosen, installed, tried } = this.#found
    const isTrial = this.#phase === 'ready' && tried === running && chosen !== running
    return {
      run: this.#run,
      running,
      chosen,
      installed,
      failed: tried === running ? '' : tried,
      startedBy,
      phase: isTrial ? 'trial' : this.#phase,
      problem: this.#problem,
      roll: env.clock.monotonicMs() < this.#lease.untilMs ? this.#lease.roll : '',
    }
  }

  get isRolling(): boolean {
    const { roll, phase } = this.state
    return roll !== '' || phase === 'trial' || phase === 'stopping'
  }

  get actions(): Required<Pick<ActionHandlers, 'releaseState' | 'holdForRoll' | 'restartServer' | 'approveRelease'>> {
    const { clock } = this.#ports.env
    return {
      releaseState: async ({ checks }) => {
        await this.#changing.run(() => this.#scan())
        if (checks) this.#problem = await this.#ports.problem()
        return this.state
      },
      holdForRoll: async ({ roll, isHeld }) => {
        if ([roll, ''].includes(this.state.roll))
          this.#lease = { roll, untilMs: isHeld ? clock.monotonicMs() + rollLimits.leaseMs : 0 }
        return null
      },
      restartServer: (request) => this.#changing.run(() => this.#restart(request)),
      approveRelease: async ({ run }) => {
        this.#isApproved ||= run === this.#run
        return null
      },
    }
  }

  ready(): void {
    if (this.#phase === 'starting') this.#phase = 'ready'
  }

  /** Resolves when `signal` has aborted. */
  async run(signal: AbortSignal): Promise<void> {
    const { env } = this.#ports
    const task = taskOf(env, 'record the release')
    while (!signal.aborted) {
      await task
        .run(() => this.#round())
        .catch((error: unknown) => this.#noteProblem(asStoreError(error, 'record the release').message))
      const { tried, chosen } = this.#found
      const isTrial = tried === this.#ports.running && tried !== chosen
      await sleep(env.clock, isTrial ? trialPollMs : scanMs, signal).catch(() => undefined)
    }
    this.#phase = 'stopping'
    task.close()
  }

  async #scan(): Promise<void> {
    const { files, running, startedBy } = this.#ports
    const all = this.#ports.installed().toSorted((a, b) => compareReleases(a.name, b.name))
    const installed = all.slice(-rollLimits.installedMax)
    if (startedBy !== 'launcher') {
      this.#found = { installed, chosen: installed.at(-1)?.name ?? running, tried: '' }
      return
    }
    const named = await readRelease(files, releaseFileNames.chosen)
    const isPinned = all.some(({ name }) => name === named)
    this.#found = {
      installed,
      chosen: isPinned ? named : running,
      tried: await readRelease(files, releaseFileNames.trial),
    }
    // A request that the launcher could not take must not wait for a later reboot.
    if (!this.#isScanned) await files.remove(releaseFileNames.next)
    this.#isScanned = true
    // Without this, the start after an install would run the new release untried.
    if (!isPinned && named !== running) await chooseRelease(files, running)
  }

  #noteProblem(problem: string): void {
    if (problem !== '' && problem !== this.#problem && this.state.phase === 'trial')
      this.#ports.say(`release ${this.#ports.running} is still on trial: ${problem}`)
    this.#problem = problem
  }

  async #round(): Promise<void> {
    const { env, files, running, say } = this.#ports
    await this.#changing.run(() => this.#scan())
    if (this.state.phase !== 'trial') return
    const [problem, nowMs] = [await this.#ports.problem(), env.clock.monotonicMs()]
    this.#servesSinceMs = problem === '' ? (this.#servesSinceMs ?? nowMs) : undefined
    // While the roll runs, it also tests this machine from outside.
    const isAwaited = this.state.roll !== '' && !this.#isApproved
    if (isAwaited || nowMs - (this.#servesSinceMs ?? nowMs) < rollLimits.steadyMs) return this.#noteProblem(problem)
    await this.#changing.run(async () => {
      await chooseRelease(files, running)
      await this.#scan()
    })
    this.#problem = ''
    say(`release ${running} serves, and this machine keeps it`)
  }

  /** Resolves to the reason of a refusal, or to an empty text. */
  async #restart({ run, release, trialMs }: RestartRequest): Promise<string> {
    const { env, files, running, startedBy, say } = this.#ports
    if (run !== this.#run || this.#phase === 'stopping') return ''
    if (startedBy === 'none') return 'nothing may start the server again'
    if (this.state.phase !== 'ready') return 'the server has not finished its last start'
    const problem = releaseProblem(this.#ports.installed(), release, 0)
    if (problem !== undefined) return problem
    try {
      if (startedBy === 'launcher') await chooseRelease(files, running)
      if (startedBy === 'launcher' && release !== running) await requestTrial(files, release, trialMs)
    } catch (error) {
      await files.remove(releaseFileNames.next).catch(() => undefined)
      return asStoreError(error, 'record the release').message
    }
    this.#phase = 'stopping'
    say(`a rolling upgrade restarts this server with release ${release}`)
    env.clock.after(answerMs, () => this.#ports.restart())
    return ''
  }
}
