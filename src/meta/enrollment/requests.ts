/**
 * The leader's requests to the supervisors of machines. A request travels in the reply to a check-in, and its result in a
 * later check-in. The admin call that makes a request authorizes it.
 *
 * Invariant: a request runs at most once. It is offered to one run of the supervisor only, and ends with the leadership.
 */

import { toHex } from '../../base/bytes.ts'
import {
  type ActionInput,
  type ActionOutput,
  type MachineAction,
  requestLimits,
  witnessActions,
} from '../../model/enrollment/machine-actions.ts'
import { type ErrorCode, isErrorCode, StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import type { Env } from '../../ports/env.ts'
import type { holdfast } from '../../wire/messages.ts'

/** After an election, a supervisor may need this long to find the leader. */
const timeoutDefaultMs = 20_000

interface Pending {
  readonly machine: string
  readonly message: { readonly id: string; readonly action: string; readonly input: string }
  /** The run of the supervisor to which it was offered. */
  instance?: string
  readonly resolve: (output: unknown) => void
  readonly reject: (error: StoreError) => void
}

export interface RequestDeps {
  readonly env: Pick<Env, 'clock' | 'entropy'>
  /** Throws unless this node leads. */
  readonly machineNames: () => readonly string[]
  readonly isWitness?: (machine: string) => boolean
  /** Lets the waiting check-ins look for requests. */
  readonly wake: () => void
}

type CheckInRequest = Pick<holdfast.v1.CheckInRequest, 'instance' | 'requests'>

export class MachineRequests {
  readonly #deps: RequestDeps
  readonly #pending = new Set<Pending>()

  constructor(deps: RequestDeps) {
    this.#deps = deps
  }

  /**
   * Rejects with the handler's error, or with NOT_FOUND (no such machine), CONDITION_FAILED (the machine is silent or lacks
   * the action), TIMEOUT or UNAVAILABLE. After the last two, the action may have run.
   */
  async ask<Action extends MachineAction>(
    machine: string,
    action: Action,
    input: ActionInput<Action>,
    timeoutMs: number = timeoutDefaultMs,
  ): Promise<ActionOutput<Action>> {
    const { env, machineNames, isWitness, wake } = this.#deps
    if (!machineNames().includes(machine)) {
      const advice = '"holdfast machine ls" lists the machines'
      throw new StoreError('NOT_FOUND', `no machine ${quote(machine)} runs "holdfast server": ${advice}`)
    }
    if (isWitness?.(machine) === true && !witnessActions.includes(action))
      throw new StoreError('CONDITION_FAILED', `machine ${machine} is a witness, which only votes: name a server`)
    const message = { id: toHex(env.entropy.bytes(16)), action, input: JSON.stringify(input) }
    if (message.input.length > requestLimits.charactersMax)
      throw new StoreError('INVALID_ARGUMENT', `the request to machine ${machine} is too long`)
    if (this.#of(machine).length >= requestLimits.perMachineMax)
      throw new StoreError('OVERLOADED', `machine ${machine} has too many requests in progress: try again`)
    return await new Promise((resolve, reject) => {
      const timer = env.clock.after(timeoutMs, () => pending.reject(silence(pending, timeoutMs)))
      const end = (): void => {
        timer.cancel()
        this.#pending.delete(pending)
      }
      const pending: Pending = {
        machine,
        message,
        resolve: (output) => {
          end()
          resolve(output as ActionOutput<Action>)
        },
        reject: (error) => {
          end()
          reject(error)
        },
      }
      this.#pending.add(pending)
      wake()
    })
  }

  #of(machine: string): Pending[] {
    return [...this.#pending].filter((pending) => pending.machine === machine)
  }

  /** Takes the results from a check-in whose signature is verified. */
  receive(machine: string, { instance, requests }: CheckInRequest): void {
    for (const pending of this.#of(machine)) {
      const result = requests?.results.find(({ id }) => id === pending.message.id)
      if (result !== undefined) settle(pending, result)
      else if ((pending.instance ?? instance) !== instance)
        pending.reject(failure(pending, 'UNAVAILABLE', `machine ${machine} restarted before it answered`))
    }
  }

  #news(machine: string, { instance, requests }: CheckInRequest): Pending[] {
    const isNew = (pending: Pending): boolean =>
      (pending.instance ?? instance) === instance && requests?.runningIds.includes(pending.message.id) !== true
    return this.#of(machine).filter(isNew)
  }

  hasNews(machine: string, checkIn: CheckInRequest): boolean {
    return this.#news(machine, checkIn).length > 0
  }

  /** The requests for the reply. Each is offered until the machine names it, because a reply can be lost. */
  offer(machine: string, checkIn: CheckInRequest): holdfast.v1.MachineRequest.$Properties[] {
    return this.#news(machine, checkIn).flatMap((pending) => {
      if (checkIn.requests) {
        pending.instance = checkIn.instance
        return [pending.message]
      }
      const message = `machine ${machine} runs an older release: install this release there and restart its server`
      pending.reject(failure(pending, 'CONDITION_FAILED', message))
      return []
    })
  }

  stepDown(): void {
    for (const pending of Array.from(this.#pending))
      pending.reject(failure(pending, 'UNAVAILABLE', `the leader changed before machine ${pending.machine} answered`))
  }
}

function failure({ instance }: Pending, code: ErrorCode, message: string): StoreError {
  return new StoreError(code, message, { outcome: instance === undefined ? 'definite' : 'unknown' })
}

function silence(pending: Pending, timeoutMs: number): StoreError {
  const problem = `machine ${pending.machine} did not answer within ${timeoutMs / 1000} s`
  return pending.instance === undefined
    ? failure(pending, 'CONDITION_FAILED', `${problem}, and nothing was done: check that its server runs`)
    : failure(pending, 'TIMEOUT', `${problem}, but may still do what was asked`)
}

function settle(pending: Pending, { output, errorCode, errorMessage }: holdfast.v1.MachineResult): void {
  if (errorCode !== '') {
    const message = errorMessage.slice(0, requestLimits.charactersMax)
    pending.reject(new StoreError(isErrorCode(errorCode) ? errorCode : 'INTERNAL', message))
    return
  }
  try {
    pending.resolve(JSON.parse(output))
  } catch {
    pending.reject(failure(pending, 'INTERNAL', `machine ${pending.machine} sent a malformed result`))
  }
}
