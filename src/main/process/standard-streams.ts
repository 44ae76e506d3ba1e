/**
 * Stdin and stdout, with the failures that Node hides. Node reads a closed stdin or a directory as empty, so a put
 * would store an empty object. It also ignores unchecked write errors.
 *
 * Invariants: an unreadable stdin is an IO error before the first byte. A broken stdout pipe exits silently. Any other
 * stdout error prints one line and exits with its code. Servers survive both. A stderr error never ends a process.
 */

import { fstatSync, readFileSync, statSync, type Stats } from 'node:fs'
import { exitOfBrokenPipe, reportError } from '../../cli/context.ts'
import { fileError } from '../../cli/data/local/files.ts'
import { StoreError } from '../../model/errors.ts'
import { exitProcess } from './exit.ts'

/** True if fd 0 is Node's substitute for a closed stdin: /dev/null, opened read-write. */
function isClosedStdin(stats: Stats): boolean {
  if (!stats.isCharacterDevice()) return false
  try {
    if (stats.rdev !== statSync('/dev/null').rdev) return false
    const flags = /^flags:\s*([0-7]+)$/m.exec(readFileSync('/proc/self/fdinfo/0', 'utf8'))?.[1]
    return flags !== undefined && (Number.parseInt(flags, 8) & 3) === 2
  } catch {
    return false // without /proc, assume that stdin is open
  }
}

function checkStdin(): void {
  let stats: Stats
  try {
    stats = fstatSync(0)
  } catch (error) {
    throw fileError(error, 'read stdin')
  }
  if (stats.isDirectory()) {
    throw new StoreError('IO', 'read stdin: it is a directory: redirect a file or a pipe to it', {
      outcome: 'definite',
    })
  }
  if (isClosedStdin(stats)) {
    throw new StoreError('IO', 'read stdin: it is closed: redirect a file or a pipe to it', { outcome: 'definite' })
  }
}

/** Throws IO if stdin is closed or a directory. */
export async function* readStdin(): AsyncGenerator<Uint8Array | string, void, void> {
  checkStdin()
  try {
    yield* process.stdin as AsyncIterable<Uint8Array | string>
  } catch (error) {
    throw fileError(error, 'read stdin')
  }
}

/** Resolves when stdout took the bytes. Rejects with NO_SPACE or IO. */
export function writeStdout(bytes: Uint8Array): Promise<void> {
  return new Promise((resolve, reject) => {
    process.stdout.write(bytes, (error) => {
      if (error === null || error === undefined) resolve()
      else reject(fileError(error, 'write to stdout'))
    })
  })
}

/** A server that has stopped waits this long for a reader of its stdout. */
const serverDrainMs = 1000
let isServer = false

/** For commands that serve until they are stopped. Their output only informs, so they go on when stdout fails. */
export function surviveStdoutFailure(): void {
  isServer = true
}

/** Ends a client command when stdout fails, whoever wrote to it. Ignores failures of stderr: there is nowhere to report them. */
export function watchStdout(): void {
  process.stderr.on('error', () => undefined)
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    if (isServer) return
    // `holdfast ls | head`: the reader has seen enough.
    if (error.code === 'EPIPE') process.exit(exitOfBrokenPipe)
    process.exit(reportError({ stderr: process.stderr }, fileError(error, 'write to stdout'), false))
  })
}

/** Exits with `code` when stdout has taken all output. If stdout fails in a client command, `watchStdout` sets the code. */
export function exitAfterOutput(code: number): void {
  if (isServer) setTimeout(() => exitProcess(code), serverDrainMs)
  process.stdout.write('', (error) => {
    if (isServer || error === null || error === undefined) exitProcess(code)
  })
}
