/** A client process of a simulated run, which the nemesis can kill and restart. */

import type { Env } from '../../ports/env.ts'
import { SimProcess } from '../world/clock.ts'
import { killProcess, type SimContext, type Victim } from './context.ts'
import type { SimWorker } from '../clients/workload.ts'

/** Creates the worker for one incarnation of the process. */
export type WorkerFactory = (env: Env, host: SimProcess) => SimWorker

type ClientContext = Pick<SimContext, 'env' | 'net' | 'fail'>

export class ClientHost implements Victim {
  readonly host: SimProcess
  readonly kind = 'client'
  readonly devices = []
  readonly gone = false
  readonly #context: ClientContext
  readonly #make: WorkerFactory
  #worker: SimWorker | undefined
  #doneBefore = 0
  #stopping = false
  /** True once the last worker has finished. */
  over = false

  constructor(context: ClientContext, id: string, make: WorkerFactory) {
    this.#context = context
    this.#make = make
    this.host = new SimProcess(id)
  }

  get done(): number {
    return this.#doneBefore + (this.#worker?.done ?? 0)
  }

  start(): void {
    const { host } = this
    host.alive = true
    const worker = this.#make(this.#context.env(host), host)
    this.#worker = worker
    worker.stopped = this.#stopping
    const { incarnation } = host
    worker.run().then(
      () => {
        if (host.incarnation === incarnation) this.over = true
      },
      (error: unknown) => this.#context.fail(error),
    )
  }

  /** Pending operations are never answered, so their outcome stays unknown. */
  crash(): void {
    this.#doneBefore = this.done
    this.#worker = undefined
    killProcess(this.host, this.#context.net)
  }

  /** Stops after the current operation. */
  stop(): void {
    this.#stopping = true
    if (this.#worker !== undefined) this.#worker.stopped = true
  }
}
