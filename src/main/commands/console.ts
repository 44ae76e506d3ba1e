/** The console's HTTP server. Serves src/console and the built files of the web page. */

import { existsSync, readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { listenWeb } from '../../drivers/net/http-web.ts'
import { Console, type PageFile } from '../../console/console.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import type { Store } from '../../sdk/api/types.ts'
import { temporaryClusterRunner } from '../drill/runner.ts'
import { surviveStdoutFailure } from '../process/standard-streams.ts'

const pageFiles = [
  { path: '/', name: 'index.html', type: 'text/html; charset=utf-8' },
  { path: '/console.js', name: 'console.js', type: 'text/javascript; charset=utf-8' },
  { path: '/console.css', name: 'console.css', type: 'text/css; charset=utf-8' },
]

/** The console of a cluster whose first node is at 7400 is at 7490. */
const portOffset = 90
const portsTried = 10

/** Ports to try: the requested one, none for `off`, or a range from `first` + 90. Throws USAGE. */
export function consolePorts(asked: string | undefined, first = 7400): readonly number[] {
  if (asked === 'off') return []
  if (asked === undefined) return Array.from({ length: portsTried }, (_, at) => (first + portOffset + at) % 65_536)
  const port = /^\d{1,5}$/.test(asked) ? Number(asked) : Number.NaN
  if (port <= 65_535) return [port]
  throw new StoreError('USAGE', `port ${quote(asked)} of the console is out of bounds: use 0 (any free one) to 65535`)
}

export interface ConsoleServer {
  readonly url: string
  close(): Promise<void>
}

function readPage(): ReadonlyMap<string, PageFile> {
  const files = new Map<string, PageFile>()
  for (const { path, name, type } of pageFiles) {
    const file = fileURLToPath(new URL(`../../web/${name}`, import.meta.url))
    if (!existsSync(file)) {
      throw new StoreError(
        'IO',
        `the console's page was not built (${file} is missing): run "npm ci && npm run build"`,
        {
          outcome: 'definite',
        },
      )
    }
    files.set(path, { type, body: readFileSync(file) })
  }
  return files
}

export interface ConsoleAddress {
  readonly host: string
  /** The first free port is used. */
  readonly ports: readonly number[]
  /** Allowed host names, besides IP addresses and localhost. */
  readonly names?: readonly string[]
}

/** Serves the console of a cluster until `close`. Throws PORT_IN_USE, USAGE, IO. */
export async function serveConsole(store: Store, address: ConsoleAddress): Promise<ConsoleServer> {
  surviveStdoutFailure()
  const { host, ports, names = [] } = address
  const app = new Console({
    store,
    files: readPage(),
    names: new Set(names.map((name) => name.toLowerCase())),
    // Loopback only: anyone who can open the page could start a drill and load this machine.
    drills: isLoopback(host) ? temporaryClusterRunner : undefined,
  })
  const server = await listenFirst(host, ports, (request) => app.answer(request))
  const watching = app.run()
  return {
    url: `http://${host.includes(':') ? `[${host}]` : host}:${server.port}/`,
    close: async () => {
      await Promise.all([server.close(), app.close()])
      await watching
    },
  }
}

function isLoopback(host: string): boolean {
  return host === 'localhost' || host === '::1' || host.startsWith('127.')
}

async function listenFirst(
  host: string,
  ports: readonly number[],
  handler: Parameters<typeof listenWeb>[2],
): ReturnType<typeof listenWeb> {
  let taken: unknown
  for (const port of ports) {
    try {
      return await listenWeb(host, port, handler)
    } catch (error) {
      if (!(error instanceof StoreError && error.code === 'PORT_IN_USE')) throw error
      taken = error
    }
  }
  throw taken
}
