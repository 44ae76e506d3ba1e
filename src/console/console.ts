/**
 * The console server: a live web page for a cluster, and the JSON API behind it.
 *
 * It is read-only except for drills, which use their own cluster. Every response forbids third-party content, framing
 * and MIME sniffing. Object names travel as JSON and are rendered as text.
 */

import { renderHtml } from '../drills/report.ts'
import type { DrillReport, DrillRunner } from '../drills/types.ts'
import { asStoreError, errorTable, StoreError } from '../model/errors.ts'
import { quote } from '../model/names.ts'
import type { WebAnswer, WebFeed, WebPage, WebRequest } from '../ports/web.ts'
import { type BrowsedStore, integerParam, lookups } from './browse.ts'
import type { CallLimits } from '../sdk/api/types.ts'
import { DrillManager } from './drills.ts'
import { checkCaller } from './guard.ts'
import type { Refusal } from './protocol.ts'
import { Watcher } from './watcher.ts'

/** Maximum number of open pages. */
const feedsMax = 64
const everyMsDefault = 1000
/** Maximum concurrent lookups, and the timeout of each. */
const lookupsMax = 16
const lookupMs = 10_000

const safeHeaders = {
  'content-security-policy':
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
  'cross-origin-resource-policy': 'same-origin',
  'referrer-policy': 'no-referrer',
  'x-content-type-options': 'nosniff',
  'cache-control': 'no-cache',
}

const jsonBodyMax = 1024

export interface PageFile {
  readonly type: string
  readonly body: Uint8Array
}

export interface ConsoleOptions {
  readonly store: BrowsedStore
  /** By path, `/` for the page itself. */
  readonly files: ReadonlyMap<string, PageFile>
  /** Host names that browsers may use, in addition to IP addresses and localhost. */
  readonly names: ReadonlySet<string>
  /** If undefined, the page offers no drills. */
  readonly drills?: DrillRunner | undefined
  /** The polling interval while a page is open. Default 1 s. */
  readonly everyMs?: number | undefined
}

function json(value: unknown, status = 200): WebPage {
  return { status, headers: { ...safeHeaders, 'content-type': 'application/json' }, body: JSON.stringify(value) }
}

function refusal(error: StoreError): WebPage {
  const body: Refusal = { error: { code: error.code, message: error.message } }
  return json(body, httpStatusOf(error))
}

/** 4xx means a bad request. 503 means that the cluster is unavailable and a retry may succeed. */
function httpStatusOf({ code }: StoreError): number {
  if (code === 'NOT_FOUND') return 404
  if (code === 'CONDITION_FAILED') return 403
  if (code === 'ALREADY_EXISTS') return 409
  if (code === 'INVALID_ARGUMENT' || code === 'USAGE') return 400
  return errorTable[code].retry === 'no' ? 500 : 503
}

function scenarioOf(body: Uint8Array): string {
  try {
    if (body.length > jsonBodyMax) throw new Error('too long')
    const { scenario } = JSON.parse(new TextDecoder().decode(body)) as { scenario: unknown }
    if (typeof scenario === 'string') return scenario
  } catch {
    // Reported below.
  }
  throw new StoreError('INVALID_ARGUMENT', 'the request names no scenario')
}

export class Console {
  readonly #options: ConsoleOptions
  readonly #watcher: Watcher
  readonly #closed = new AbortController()
  readonly #drills: DrillManager | undefined
  #feeds = 0
  #lookups = 0

  constructor(options: ConsoleOptions) {
    this.#options = options
    this.#watcher = new Watcher(options.store.admin, options.everyMs ?? everyMsDefault)
    this.#drills = options.drills === undefined ? undefined : new DrillManager(options.drills)
  }

  /** Polls the cluster until `close`. Never rejects. */
  run(): Promise<void> {
    return this.#watcher.run()
  }

  /** Resolves when any running drill has been cleaned up. */
  async close(): Promise<void> {
    this.#closed.abort(new StoreError('SHUTTING_DOWN', 'the console is shutting down'))
    this.#watcher.close()
    await this.#drills?.close()
  }

  /** Never rejects. */
  async answer(request: WebRequest): Promise<WebAnswer> {
    try {
      checkCaller(request, this.#options.names)
      return await this.#route(request)
    } catch (error) {
      return refusal(asStoreError(error, 'answer the browser'))
    }
  }

  async #route(request: WebRequest): Promise<WebAnswer> {
    const { method, path, query } = request
    if (path.startsWith('/api/drill')) return this.#drill(request)
    const file = this.#options.files.get(path)
    if (method !== 'GET') throw new StoreError('INVALID_ARGUMENT', `${quote(path)} takes GET only`)
    if (file !== undefined) {
      return { status: 200, headers: { ...safeHeaders, 'content-type': file.type }, body: file.body }
    }
    if (path === '/api/state') return json(this.#watcher.state)
    if (path === '/api/feed') return this.#feed()
    const lookup = lookups.get(path)
    if (lookup !== undefined) return json(await this.#lookUp((limits) => lookup(this.#options.store, query, limits)))
    throw new StoreError('NOT_FOUND', `there is no ${quote(path)}`)
  }

  #drill({ method, path, query, body }: WebRequest): WebAnswer {
    const desk = this.#drills
    if (desk === undefined) {
      throw new StoreError('NOT_FOUND', 'drills are available only when the console listens on a loopback address')
    }
    if (method === 'POST' && path === '/api/drill') desk.start(scenarioOf(body))
    else if (method === 'POST' && path === '/api/drill/stop') desk.stop()
    else if (method !== 'GET') throw new StoreError('INVALID_ARGUMENT', `${quote(path)} takes GET only`)
    else if (path !== '/api/drill') return this.#drillReport(path, desk.report)
    return json(desk.view(integerParam(query, 'from')))
  }

  #drillReport(path: string, report: DrillReport | undefined): WebPage {
    if (report === undefined) throw new StoreError('NOT_FOUND', 'there is no drill report')
    if (path === '/api/drill/report') return json(report)
    if (path !== '/api/drill/report.html') throw new StoreError('NOT_FOUND', `there is no ${quote(path)}`)
    // Sent as a download, because the console's content security policy would block the report's inline styles.
    const name = `drill-${report.scenario.name}.html`
    const headers = {
      'content-type': 'text/html; charset=utf-8',
      'content-disposition': `attachment; filename="${name}"`,
    }
    return { status: 200, headers: { ...safeHeaders, ...headers }, body: renderHtml(report) }
  }

  async #lookUp<T>(ask: (limits: CallLimits) => Promise<T>): Promise<T> {
    if (this.#lookups >= lookupsMax)
      throw new StoreError('OVERLOADED', 'the console has too many pending requests: try again')
    this.#lookups++
    try {
      return await ask({ signal: this.#closed.signal, timeoutMs: lookupMs })
    } finally {
      this.#lookups--
    }
  }

  #feed(): WebFeed {
    if (this.#feeds >= feedsMax) {
      throw new StoreError('OVERLOADED', `${feedsMax} pages are open already: close one`)
    }
    this.#feeds++
    return {
      headers: safeHeaders,
      open: (reader) => {
        reader.send('history', JSON.stringify(this.#watcher.history))
        reader.send('state', JSON.stringify(this.#watcher.state))
        const stop = this.#watcher.watch((state) => reader.send('state', state))
        return () => {
          this.#feeds--
          stop()
        }
      },
    }
  }
}
