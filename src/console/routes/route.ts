/** The form of a row in the console's route table. */

import type { LiveDrillRunner } from '../../drills/types.ts'
import type { ClusterAction } from '../../model/access/actions.ts'
import type { Credentials } from '../../model/access/security.ts'
import { StoreError } from '../../model/errors.ts'
import type { WebAnswer, WebRequest } from '../../ports/web.ts'
import type { CallLimits, Store } from '../../sdk/api/types.ts'
import { json } from '../answers.ts'
import type { Caller } from '../caller.ts'
import type { DrillManager } from '../drills.ts'
import type { Login } from '../login.ts'
import type { ClientSettings } from '../protocol.ts'
import type { Input } from './input.ts'

/** Maximum short requests of one caller at a time, and the timeout of each. */
const callsMax = 16
const callMs = 10_000

export interface PageFile {
  readonly type: string
  readonly body: Uint8Array
}

/** The S3 gateway that presigned links point to. */
export interface Gateway {
  readonly endpoint: string
  /** A single server that knows only its loopback address. */
  readonly lacksName?: true
  /** The key that `holdfast up` made, if it runs the cluster. */
  readonly credentials?: Credentials | undefined
}

/** What a new key is shown with. Each is asked at each use, because addresses and certificates change. */
export interface ClientPorts {
  /** What `user add --save` would use. Undefined unless `holdfast server` runs the console. */
  readonly recorded: () => Promise<ClientSettings | undefined>
  /** Both are PEM text. */
  readonly clusterCa: () => string | undefined
  readonly publicCas: () => string
}

/** The state that all requests share. */
export interface Shared {
  /** By path, `/` for the page itself. */
  readonly files: ReadonlyMap<string, PageFile>
  /** Undefined on a cluster without TLS. */
  readonly login: Login | undefined
  /** Undefined if the console offers no drills. */
  readonly drills: DrillManager | undefined
  /** Undefined without a login. */
  readonly liveDrills: LiveDrillRunner | undefined
  /** Takes the request's `Host` header. */
  readonly gateway: (browserHost?: string) => Gateway | undefined
  readonly clients: ClientPorts | undefined
  /** True if the routes that are not `public` are refused. */
  readonly readOnly: boolean
  /** The number of event streams, and the user of each upload and download in progress. */
  readonly open: { feeds: number; readonly transfers: string[] }
}

export interface Context<C = Caller> {
  readonly request: WebRequest
  /** The fields of a POST's JSON body, or else the query. */
  readonly input: Input
  readonly caller: C
  readonly shared: Shared
}

interface Row {
  readonly method: 'GET' | 'POST' | 'PUT'
  readonly path: string
  /** Offered even where the console has no login and other machines can reach it. */
  readonly public?: true
  /** For a POST that needs more than the usual limit. */
  readonly bodyBytesMax?: number
}

interface OpenRoute extends Row {
  readonly permission: 'open'
  readonly answer: (context: Context<Caller | undefined>) => WebAnswer | Promise<WebAnswer>
}

/**
 * Needs a session. The console checks a `holdfast:` action itself, because some answers come from its own memory. An
 * `s3:` action depends on the resource, and only the cluster checks it.
 */
interface GuardedRoute extends Row {
  readonly permission: 'authenticated' | ClusterAction | `s3:${string}`
  readonly answer: (context: Context) => WebAnswer | Promise<WebAnswer>
}

export type Route = OpenRoute | GuardedRoute

/** A short request to the cluster, with the caller's own client. */
export type Call = (store: Store, input: Input, limits: CallLimits, caller: Caller) => Promise<unknown>

/** Answers with the result of `call` as JSON. */
export function calling(call: Call): GuardedRoute['answer'] {
  return async ({ caller, input }) => {
    if (caller.calls >= callsMax) {
      throw new StoreError('OVERLOADED', 'the console has too many pending requests: try again')
    }
    caller.calls++
    try {
      return json(
        await call(caller.store, input, { signal: caller.signal, timeoutMs: callMs, adaptiveTimeout: true }, caller),
      )
    } finally {
      caller.calls--
    }
  }
}

/** Like `calling`, for a read of many pages. It stops when the browser no longer waits for it. */
export function reading(call: Call): GuardedRoute['answer'] {
  return async (context) => {
    const signals = [context.caller.signal, context.request.signal]
    const stopped = new AbortController()
    const stop = (): void => stopped.abort(signals.find(({ aborted }) => aborted)?.reason)
    for (const signal of signals) signal.throwIfAborted()
    for (const signal of signals) signal.addEventListener('abort', stop)
    const { signal } = stopped
    try {
      return await calling((store, input, limits, caller) => call(store, input, { ...limits, signal }, caller))(context)
    } finally {
      for (const one of signals) one.removeEventListener('abort', stop)
    }
  }
}
