/** Runs the leader's requests on a machine, and keeps each result until a check-in has delivered it. */

import { type ActionHandlers, type MachineAction, requestLimits } from '../../model/enrollment/machine-actions.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import type { holdfast } from '../../wire/messages.ts'

type Result = holdfast.v1.MachineResult.$Properties
export type RequestProgress = { readonly runningIds: string[]; readonly results: Result[] }

export class RequestRunner {
  readonly #handlers: ActionHandlers
  readonly #onResult: () => void
  readonly #running = new Set<string>()
  readonly #results = new Map<string, Result>()

  constructor(handlers: ActionHandlers, onResult: () => void) {
    this.#handlers = { ping: async () => null, ...handlers }
    this.#onResult = onResult
  }

  /** For the next check-in. */
  progress(): RequestProgress {
    return { runningIds: [...this.#running], results: [...this.#results.values()] }
  }

  /** The leader has answered the check-in that carried `sent`. */
  answered(sent: RequestProgress, requests: readonly holdfast.v1.MachineRequest[]): void {
    for (const request of requests.slice(0, requestLimits.perMachineMax)) {
      const { id } = request
      if (this.#running.has(id) || this.#results.has(id)) continue
      this.#running.add(id)
      this.#run(request).then(
        (output) => this.#finish(id, { output }),
        (error: unknown) => {
          const { code, message } = asStoreError(error, `run ${request.action}`)
          this.#finish(id, { errorCode: code, errorMessage: message.slice(0, requestLimits.charactersMax) })
        },
      )
    }
    for (const { id } of sent.results) this.#results.delete(id ?? '')
  }

  async #run({ action, input }: holdfast.v1.MachineRequest): Promise<string> {
    const handler = Object.hasOwn(this.#handlers, action) ? this.#handlers[action as MachineAction] : undefined
    if (handler === undefined)
      throw new StoreError('CONDITION_FAILED', `the machine's release lacks the action ${quote(action)}: upgrade it`)
    // The leader forgets a request that has timed out, but its handler may still hang.
    if (this.#running.size > requestLimits.perMachineMax)
      throw new StoreError('OVERLOADED', 'the machine has too many requests in progress: try again')
    const output = JSON.stringify(await handler(JSON.parse(input) as never))
    if (output.length > requestLimits.charactersMax)
      throw new StoreError('INTERNAL', `the result of ${action} is too long`)
    return output
  }

  #finish(id: string, result: Result): void {
    this.#running.delete(id)
    this.#results.set(id, { id, ...result })
    this.#onResult()
  }
}
