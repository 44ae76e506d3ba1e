/** What all runs of the cluster simulator share: the world, the ports of each process, time limits and the first failure. */

import type { Env } from '../../ports/env.ts'
import { SimProcess, simClock, World } from '../world/clock.ts'
import type { SimNet } from '../world/net.ts'
import { Seeded } from '../world/seed.ts'
import { type LoggedEvent, simEntropy, simHasher, simLog, simMetrics } from '../world/sinks.ts'
import type { SimOptions, SimResult } from './outcome.ts'

export type RunSummary = Omit<SimResult, 'seed' | 'hash' | 'events' | 'virtualMs'>

/** The run was asked to end early. */
class EndedEarly extends Error {}

/** A process that is exempt from faults. */
export function bystander(id: string): SimProcess {
  const host = new SimProcess(id)
  host.alive = true
  return host
}

export abstract class SimRun {
  readonly world: World
  readonly random: Seeded
  abstract readonly net: SimNet
  readonly options: SimOptions
  #failure: Error | undefined

  constructor(options: SimOptions) {
    this.options = options
    this.world = new World({ turns: options.turns, trace: options.trace })
    this.random = new Seeded(options.seed)
  }

  protected abstract steps(): Promise<void>
  /** Called after every event. Throws on a violation. */
  protected abstract checkEvent(): void
  protected abstract summary(): RunSummary
  /** Adds what shrinking needs to know. */
  protected abstract failure(cause: Error): Error

  /** Called for every log event. */
  protected logged(_event: LoggedEvent): void {}

  async run(): Promise<SimResult> {
    try {
      await this.steps()
    } catch (error) {
      if (!(error instanceof EndedEarly)) throw this.failure(error instanceof Error ? error : new Error(String(error)))
    }
    const { hash, events, nowMs } = this.world
    return { seed: this.options.seed, hash, events, virtualMs: Math.round(nowMs), ...this.summary() }
  }

  env(host: SimProcess, excused: (event: LoggedEvent) => boolean = () => false): Env {
    return {
      clock: simClock(this.world, host),
      entropy: simEntropy(this.random.fork(`${host.id} entropy ${host.incarnation}`)),
      hasher: simHasher,
      net: this.net.client(host),
      log: simLog(this.world, host.id, (event) => this.#logged(event, excused)),
      metrics: simMetrics,
    }
  }

  watch(check: () => void): void {
    try {
      check()
    } catch (error) {
      this.fail(error)
    }
  }

  fail(error: unknown): void {
    this.#failure ??= error instanceof Error ? error : new Error(String(error))
  }

  #logged(event: LoggedEvent, excused: (event: LoggedEvent) => boolean): void {
    this.logged(event)
    if (event.level !== 'error' || excused(event)) return
    this.fail(new Error(`${event.host} logged an error: ${event.event} ${JSON.stringify(event.fields)}`))
  }

  #check(): void {
    if (this.#failure !== undefined) throw this.#failure
    if (this.world.nowMs >= (this.options.untilMs ?? Number.POSITIVE_INFINITY)) throw new EndedEarly()
    this.checkEvent()
  }

  protected runFor(forMs: number): Promise<void> {
    return this.world.run(this.world.nowMs + forMs, () => this.#check())
  }

  /** Runs until `step` has settled; fails after `forMs` of virtual time. */
  protected async during<T>(what: string, forMs: number, step: () => Promise<T>): Promise<T> {
    let result: { value: T } | undefined
    step().then(
      (value) => {
        result = { value }
      },
      (error: unknown) => this.fail(error),
    )
    await this.world.run(
      this.world.nowMs + forMs,
      () => this.#check(),
      () => result !== undefined,
    )
    if (result === undefined) throw new Error(`not done within ${forMs} ms of virtual time: ${what}`)
    return result.value
  }

  /** Resolves when `done` returns true. Polls every 10 ms. */
  protected async until(done: () => boolean): Promise<void> {
    while (!done()) {
      await new Promise<void>((resolve) => {
        this.world.after(10, 'look', undefined, resolve)
      })
    }
  }
}
