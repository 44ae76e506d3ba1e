/**
 * Starts a program from the bundle (tools/bundle), or else from the compiled modules. Both behave the same. The bundle
 * starts sooner and needs less memory.
 *
 * Invariant: a bundle is not used if the compiler has produced other code since it was made.
 */

import './node-version.ts'
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { fileURLToPath } from 'node:url'
import { crc32 } from 'node:zlib'
import { isObjectCommand } from '../../cli/object-commands.ts'
import { nameProcess } from '../../drivers/process/name.ts'
import { CachedScript } from './cached-script.ts'
import { processName } from './process-name.ts'
import type * as Programs from './programs.ts'
import {
  allowMoreShapes,
  keepShortJobsOnThread,
  optimizeEarly,
  resetHeapFlags,
  scavengeOnOneThread,
  stopPretenuring,
  withStartFlags,
} from './v8-flags.ts'

/** The start of a process ends after this time. */
const startMs = 500
/** A server's start lasts longer: it waits for its peers, and shares the processors with them. */
const serverStartMs = 5000
/** By then the code of heartbeats and probes has run, and keeps V8's default threshold. Compiling it early gains nothing. */
const periodicWorkMs = 45_000
/** By now a server has loaded Node's modules, and has served few requests. */
const serverLoadMs = 2000
const servers = ['server', 'up', 'meta', 'witness', 'storage', 's3', 'nbd', 'replicator', 'console', 'gatewayWorker']

/** A preloaded module may patch or instrument other modules, and source maps exist only for the modules. */
const needsModules = /(^|[\s"])(-r|--require|--import|--(experimental[-_])?loader|--enable[-_]source[-_]maps)\b/

function readIfThere(path: string): Buffer | undefined {
  try {
    return readFileSync(path)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw error
  }
}

/** A bundle's first line. The compiler's state has a hash of each source file. Undefined in a package, which has no state. */
export function bundleHeader(dist: string): string | undefined {
  const state = readIfThere(`${dist}/.tsbuildinfo`)
  return (
    state && `// Holdfast, compilation ${crc32(state)}. The licences of the bundled packages are in licences.txt.\n`
  )
}

function openBundle(dist: string, command: string): CachedScript | undefined {
  const flags = [...process.execArgv, process.env['NODE_OPTIONS']].join(' ')
  if (needsModules.test(flags)) return undefined
  const path = `${dist}/bundle/${isObjectCommand(command) ? 'objects' : 'holdfast'}.js`
  const source = readIfThere(path)
  const header = bundleHeader(dist) ?? ''
  if (source?.toString('latin1', 0, header.length) !== header) return undefined
  // Each command has its own cache, which holds only the functions that it calls.
  // Nodes that start with and without V8 flags would reject and replace each other's cache.
  return new CachedScript(path, source, `${dist}/bundle/${command}${flags === '' ? '' : '.flags'}.cache`)
}

export async function launch(program: 'cli' | 'gatewayWorker'): Promise<void> {
  const dist = fileURLToPath(new URL('../../..', import.meta.url)).slice(0, -1)
  const command = /^[a-z][a-z3-]{0,20}$/.exec(process.argv[2] ?? '')?.[0] ?? program
  const isServer = servers.includes(command)
  nameProcess(isServer ? processName(command, process.argv.slice(3)) : 'holdfast')
  if (isServer) resetHeapFlags()
  const bundle = openBundle(dist, command)
  const evaluate = bundle?.run() as ((require: NodeJS.Require, dist: URL) => typeof Programs) | undefined
  const programs =
    evaluate?.(createRequire(import.meta.url), new URL('../../..', import.meta.url)) ?? (await import('./programs.ts'))
  const saveCache = (): void => withStartFlags(() => bundle?.saveCache())
  // A command that failed may be misspelled, and has not called its usual functions.
  process.once('exit', (code) => code === 0 && saveCache())
  setTimeout(saveCache, isServer ? serverStartMs : startMs).unref()
  setTimeout(scavengeOnOneThread, isServer ? serverStartMs : startMs).unref()
  if (isServer) {
    // These wait, because V8 rejects a code cache that was made with other flags. That includes those of Node's modules.
    setTimeout(stopPretenuring, serverLoadMs).unref()
    setTimeout(allowMoreShapes, serverStartMs).unref()
    setTimeout(keepShortJobsOnThread, serverStartMs).unref()
    setTimeout(optimizeEarly, periodicWorkMs).unref()
    await programs.releaseIdleMemory()
  }
  await programs[program]()
}
