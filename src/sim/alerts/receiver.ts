/** The HTTP receivers of a simulated cluster's alerts and heartbeats. */

import { fromUtf8 } from '../../base/bytes.ts'
import { StoreError } from '../../model/errors.ts'
import type { Clock } from '../../ports/clock.ts'
import type { OpenPoster } from '../../ports/http/poster.ts'
import { sleep } from '../../sdk/call/scope.ts'
import type { World } from '../world/clock.ts'

export const alertUrl = 'https://alerts.example/secret'
export const heartbeatUrl = 'https://monitor.example/secret'

export interface ReceivedAlert {
  readonly status: string
  readonly title: string
  readonly text: string
  readonly firing: readonly { readonly code: string }[]
  readonly resolved: readonly { readonly code: string }[]
}

export class SimReceiver {
  readonly messages: ReceivedAlert[] = []
  heartbeats = 0
  /** The machines whose messages get no answer. */
  readonly blocked: Set<string> = new Set()
  readonly #world: World

  constructor(world: World) {
    this.#world = world
  }

  posterOf(machine: string, clock: Clock): OpenPoster {
    return ({ url }) => ({
      post: async (_headers, body, signal) => {
        await sleep(clock, url === alertUrl && this.blocked.has(machine) ? 3_600_000 : 300, signal)
        if (url === heartbeatUrl) this.heartbeats++
        else if (url === alertUrl) this.#receive(machine, JSON.parse(fromUtf8(body) ?? '') as ReceivedAlert)
        else throw new StoreError('UNAVAILABLE', 'the request failed (ENOTFOUND)')
        return 200
      },
      close: () => {},
    })
  }

  #receive(machine: string, message: ReceivedAlert): void {
    this.#world.note(machine, `sends ${message.title}`)
    this.messages.push(message)
  }
}
