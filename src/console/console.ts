/**
 * The console server: a live web page for a cluster, and the JSON API behind it (routes/table.ts).
 *
 * With a login, the console has no credential of its own: every call to the cluster uses the key of the session that
 * asked for it. Names travel as JSON and are rendered as text.
 */

import type { DrillRunner } from '../drills/types.ts'
import { type ClusterAction, clusterActions } from '../model/access/actions.ts'
import { asStoreError, StoreError } from '../model/errors.ts'
import { quote } from '../model/names.ts'
import type { WebAnswer, WebRequest } from '../ports/web.ts'
import type { Store } from '../sdk/api/types.ts'
import { refusal, refusalPage } from './answers.ts'
import { Caller } from './caller.ts'
import { DrillManager } from './drills.ts'
import { type AllowedNames, checkCaller, hostRefusal } from './guard.ts'
import { Login, type LoginOptions, type Transport } from './login.ts'
import type { Remotes } from './operations/commands.ts'
import { Input } from './routes/input.ts'
import type { PageFile, Route, Shared } from './routes/route.ts'
import { routes } from './routes/table.ts'

const everyMsDefault = 1000
/** The first holds a policy document as a JSON string. The second applies to callers without a session. */
const jsonBytesMax = 64 * 1024
const openJsonBytesMax = 4096

/** A cluster without TLS. Every visitor uses the same client, which its owner closes. */
interface OpenCluster {
  readonly store: Store
  /** Offers neither changes nor downloads. */
  readonly readOnly: boolean
  readonly remotes?: Remotes | undefined
}

export interface ConsoleOptions {
  readonly cluster: OpenCluster | LoginOptions
  /** By path, `/` for the page itself. */
  readonly files: ReadonlyMap<string, PageFile>
  readonly names: AllowedNames
  /** The origin at which browsers reach the console, if one is set. Asked at each use. */
  readonly publicUrl?: (() => string | undefined) | undefined
  readonly transport: Transport
  /** The peers whose X-Forwarded headers are believed. With the transport `proxy`, that is every peer. */
  readonly isTrustedProxy?: ((address: string) => boolean) | undefined
  /** If undefined, the page offers no drills on temporary clusters. */
  readonly drills?: DrillRunner | undefined
  readonly liveDrills?: Shared['liveDrills']
  /** Asked at each use, because the gateway may start later. Without one, the page offers no links. */
  readonly gateway?: Shared['gateway'] | undefined
  readonly clients?: Shared['clients']
  /** The polling interval while a page is open. Default 1 s. */
  readonly everyMs?: number | undefined
}

function findRoute(method: string, path: string): Route {
  const found = routes.filter((route) => route.path === path)
  if (found.length === 0) throw new StoreError('NOT_FOUND', `there is no ${quote(path)}`)
  const route = found.find((one) => one.method === method)
  if (route !== undefined) return route
  throw new StoreError('INVALID_ARGUMENT', `${quote(path)} takes ${found.map((one) => one.method).join(' and ')} only`)
}

function isClusterAction(permission: string): permission is ClusterAction {
  return Object.hasOwn(clusterActions, permission)
}

/** Returns the caller if it may use the route. Throws UNAUTHENTICATED or PERMISSION_DENIED. */
function authorize({ permission }: Route, caller: Caller | undefined): Caller {
  if (caller === undefined) throw new StoreError('UNAUTHENTICATED', 'you are not logged in, or your session has ended')
  caller.signal.throwIfAborted()
  if (isClusterAction(permission)) caller.require(permission)
  return caller
}

export class Console {
  readonly #options: ConsoleOptions
  readonly #shared: Shared
  /** The caller of every request, if there is no login. */
  readonly #visitor: Caller | undefined

  /** Without a login, it starts to poll the cluster. */
  constructor(options: ConsoleOptions) {
    const { cluster, files, transport, drills, liveDrills, everyMs = everyMsDefault } = options
    const isOpen = 'store' in cluster
    this.#options = options
    this.#shared = {
      files,
      login: isOpen ? undefined : new Login(cluster, transport, everyMs, options.isTrustedProxy),
      drills: (drills ?? liveDrills) === undefined ? undefined : new DrillManager(drills),
      liveDrills,
      gateway: options.gateway ?? (() => undefined),
      clients: options.clients,
      readOnly: isOpen && cluster.readOnly,
      open: { feeds: 0, transfers: [] },
    }
    const allRights = { name: '', actions: Object.keys(clusterActions) }
    this.#visitor = isOpen ? new Caller(cluster.store, allRights, everyMs, undefined, cluster.remotes) : undefined
    this.#visitor?.watcher()
  }

  /** Resolves when the sessions have ended and any running drill has been cleaned up. */
  async close(): Promise<void> {
    await Promise.all([
      this.#visitor?.end(new StoreError('SHUTTING_DOWN', 'the console is shutting down')),
      this.#shared.login?.close(),
      this.#shared.drills?.close(),
    ])
  }

  /** Never rejects. */
  async answer(request: WebRequest): Promise<WebAnswer> {
    try {
      return await this.#route(request.method === 'HEAD' ? { ...request, method: 'GET' } : request)
    } catch (error) {
      return refusal(asStoreError(error, 'answer the browser'))
    }
  }

  async #route(request: WebRequest): Promise<WebAnswer> {
    const shared = this.#shared
    const { names, transport, publicUrl } = this.#options
    const isPage = request.headers['accept']?.includes('text/html') === true
    const ofHost = isPage ? hostRefusal(request.headers['host'] ?? '', names) : undefined
    if (ofHost !== undefined) return refusalPage(ofHost)
    checkCaller(request, names, transport !== 'http', publicUrl?.())
    const route = findRoute(request.method, request.path)
    if (shared.readOnly && route.public !== true) {
      throw new StoreError('PERMISSION_DENIED', 'this console is read-only: it has no login, and serves other machines')
    }
    const caller = this.#visitor ?? shared.login?.callerOf(request)
    if (route.permission !== 'open') authorize(route, caller)
    let input = new Input(request.query)
    if (route.method === 'POST') {
      const bytesMax = route.bodyBytesMax ?? (route.permission === 'open' ? openJsonBytesMax : jsonBytesMax)
      const body = await request.body.bytes(bytesMax)
      if (body === undefined) return refusal(new StoreError('INVALID_ARGUMENT', 'the request is too long'), 413)
      input = Input.fromJson(body)
    }
    if (route.permission === 'open') return route.answer({ request, input, caller, shared })
    // Checked again, because the session may have ended while the body arrived.
    return route.answer({ request, input, caller: authorize(route, caller), shared })
  }
}
