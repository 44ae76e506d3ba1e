/**
 * The context of every command: common options, the store, Ctrl-C, output and error reporting.
 *
 * Invariants: stdout carries only the result, which with --json is one JSON document. An error is one line on stderr,
 * `holdfast: ...`, with the exit code from the error table. The store is always closed when a command ends.
 */

import type { Command } from 'commander'
import { closest } from '../base/suggest.ts'
import { type SecurityFlags, securityOfFlags, type SecuritySettings } from '../config/client-security.ts'
import type { Environment } from '../config/environment.ts'
import { parseBareNumber, parseDuration } from '../config/units.ts'
import { asStoreError, errorTable, isStoreError, StoreError } from '../model/errors.ts'
import { limits } from '../model/limits.ts'
import { checkBucketName, quote } from '../model/names.ts'
import type { ArchiveAccess } from '../model/archive/place.ts'
import type { ArchivePoints } from '../replication/archive/admin/types.ts'
import type { S3Env } from '../replication/s3/connection.ts'
import type { CallLimits, Store } from '../sdk/api/types.ts'
import { plural } from './format.ts'
import { Progress, type Terminal } from './progress.ts'

/** The command line's I/O dependencies. Tests substitute their own. */
export interface JoinSteps {
  /** What to do on this machine first. */
  readonly lines: readonly string[]
  /** Where the others reach it after that. */
  readonly address?: string
  /** The options that a further machine needs, as words of a shell. */
  readonly flags: readonly string[]
}

/** What a witness machine knows without asking the cluster. */
export interface WitnessStatus {
  readonly machine: string
  readonly clusterId: string
  readonly state: 'voting' | 'spare' | 'joining' | 'lost' | 'no leader' | 'failing' | 'stopped'
  /** The addresses of the servers' meta nodes. */
  readonly servers: readonly string[]
  readonly notes: readonly string[]
  readonly dir: string
  /** Empty unless something is wrong. */
  readonly logs: readonly LogLine[]
}

export interface Surroundings {
  /** Opens the store that --meta, --profile, the environment or --dir name. */
  connect(
    options: SecuritySettings & {
      meta?: string | undefined
      dir?: string | undefined
      profile?: string | undefined
      securityFromEnvironment?: boolean | undefined
      onWarning?: ((message: string) => void) | undefined
      retryMs?: number | undefined
      sessions?: boolean | undefined
    },
  ): Promise<Store>
  /** The drivers for requests to another S3 store. */
  readonly s3Env?: () => Promise<S3Env>
  /** Reads the points of an archive from its store, with the master key in `keyFile`. */
  readonly listArchive?: (
    access: ArchiveAccess,
    keyFile: string | undefined,
    limits: CallLimits,
  ) => Promise<ArchivePoints>
  /** The variables that `holdfast env` prints. */
  readonly clientVariables?: (options: CommonOptions) => Promise<Readonly<Record<string, string>>>
  /** Undefined unless this machine has a server of that cluster. */
  readonly joinSteps?: (options: CommonOptions, clusterId: string) => Promise<JoinSteps | undefined>
  /** Undefined unless the command runs on a witness machine, and has no key for the cluster. */
  readonly witnessStatus?: (options: CommonOptions) => Promise<WitnessStatus | undefined>
  /** The addresses and the CA of the secure cluster in the data directory. */
  readonly clusterAccess?: (
    options: CommonOptions,
  ) => Promise<{ readonly clusterId: string; readonly meta: readonly string[]; readonly ca: string }>
  /** Chooses the release of the server in `dir`. `clusterVersionAt` gives 0 if the cluster does not answer. */
  readonly useRelease?: (
    release: string,
    dir: string | undefined,
    clusterVersionAt: (dir: string) => Promise<number>,
  ) => Promise<void>
  /** Default: the environment of this process. */
  readonly environment?: Environment
  readonly stdout: Terminal
  readonly stderr: Terminal
  readonly stdin: AsyncIterable<Uint8Array | string>
  /** Reads a line from the terminal without showing it. Undefined if stdin is not a terminal. */
  readonly promptSecret?: ((prompt: string) => Promise<string>) | undefined
  /** Asks a question on the terminal. Undefined unless stdin and stdout are terminals. */
  readonly prompt?: ((question: string) => Promise<string | undefined>) | undefined
  /** Resolves when stdout has accepted all the bytes. */
  writeOut(bytes: Uint8Array): Promise<void>
  /** After this call a failure of stdout only rejects `writeOut`. Without it, the process ends at once. */
  readonly surviveStdoutFailure?: () => void
  /** Recent warnings and errors of the nodes whose logs are on this machine, oldest first. */
  recentLogs(dir: string | undefined): readonly LogLine[]
  /** Checks the path of a bug report. The returned function adds this machine's part, and writes it without secrets. */
  readonly openReport?: (
    file: string,
    options: CommonOptions,
  ) => Promise<(cluster: Record<string, unknown>) => Promise<void>>
  /** Calls `handler` on SIGINT and SIGTERM with the matching exit code. Returns a function that unsubscribes. */
  onInterrupt(handler: (exitCode: number) => void): () => void
}

export interface LogLine {
  readonly timeMs: number
  readonly node: string
  readonly level: string
  readonly text: string
}

export interface CommonOptions extends SecurityFlags {
  readonly json?: boolean
  readonly timeout?: string
  readonly meta?: string
  readonly dir?: string
  readonly profile?: string
  readonly verbose?: boolean
}

/** The context passed to a command's body. */
export interface Run {
  readonly store: Store
  readonly json: boolean
  readonly surroundings: Surroundings
  /** Aborts on Ctrl-C and --timeout. Pass it to every SDK call. */
  readonly limits: CallLimits & { readonly signal: AbortSignal }
  print(text: string): void
  /** Prints `value` as JSON with --json, otherwise `text`. */
  result(value: unknown, text: string): void
  progress(label: string, totalBytes: number | undefined): Progress
}

/** 128 + SIGPIPE, as a shell reports it. */
export const exitOfBrokenPipe = 141

/** Thrown to exit with a code and no error message. */
export class ExitWith extends Error {
  readonly exitCode: number

  constructor(exitCode: number) {
    super(`exit ${exitCode}`)
    this.exitCode = exitCode
  }
}

export function environmentOf(surroundings: Surroundings): Environment {
  return surroundings.environment ?? process.env
}

export function warn({ stderr }: Pick<Surroundings, 'stderr'>, message: string): void {
  stderr.write(`holdfast: warning: ${message}\n`)
}

export function withSecurity(command: Command): Command {
  return command
    .option('--ca <file>', "CA of the cluster's certificates (default: HOLDFAST_CA, then the profile or --dir)")
    .option('--cert <file>', "a node's certificate, in place of an access key")
    .option('--cert-key <file>', 'private key of --cert')
}

export function withCommon(command: Command): Command {
  command
    .option('--json', 'print one JSON document on stdout')
    .option('--timeout <time>', 'overall timeout, for example 500ms, 30s or 5m')
    .option('--meta <host:port,...>', 'meta nodes (default: HOLDFAST_META, then cluster.json under --dir)')
    .option('--profile <name>', 'cluster saved with "holdfast profile add" (default: HOLDFAST_PROFILE)')
    .option(
      '--dir <dir>',
      'directory of "holdfast up" or "holdfast server" (default: ./.holdfast, then the local server)',
    )
  return withSecurity(command).option('--verbose', 'show the causes of an error')
}

/** Longest time that a timer can wait. */
const timerMaxMs = 2 ** 31 - 1

/** `30s` in milliseconds. Throws USAGE. */
export function parseTime(text: string, option: string, maxMs: number = timerMaxMs): number {
  const value = parseDuration(text)
  if (value === undefined) {
    const bare = parseBareNumber(text)
    const advice = bare ? `add a unit, for example ${bare}s or ${bare}m` : 'write for example 500ms, 30s or 1h30m'
    throw new StoreError('USAGE', `${option} ${quote(text)} is not a time: ${advice}`)
  }
  if (!(value >= 1 && value <= maxMs)) {
    const most = Math.floor(maxMs / 86_400_000)
    throw new StoreError('USAGE', `${option} ${quote(text)} is out of range: use 1ms to ${most}d`)
  }
  return value
}

/** Splits `bucket/key`. The key may be empty. Throws INVALID_ARGUMENT. */
export function parseTarget(text: string, checkBucket = checkBucketName): { bucket: string; key: string } {
  const at = text.indexOf('/')
  const bucket = at < 0 ? text : text.slice(0, at)
  checkBucket(bucket)
  return { bucket, key: at < 0 ? '' : text.slice(at + 1) }
}

/** Like `parseTarget`, but the key is required. Throws USAGE. */
export function parseObject(text: string): { bucket: string; key: string } {
  const place = parseTarget(text)
  if (place.key === '') {
    throw new StoreError(
      'USAGE',
      `${quote(text)} names no object: write bucket/name, for example ${place.bucket}/file.txt`,
    )
  }
  return place
}

/**
 * Runs a command's body with a connected store. The store opens a client session at its first change, so that a call
 * whose reply is lost is not applied twice. A command that only reads opens none.
 */
export async function runWithStore(
  surroundings: Surroundings,
  options: CommonOptions & { readonly replicas?: string | undefined },
  body: (run: Run) => Promise<void>,
  { sessions }: { readonly sessions: boolean } = { sessions: true },
): Promise<void> {
  const timeoutMs = options.timeout === undefined ? undefined : parseTime(options.timeout, '--timeout')
  const { meta, dir, profile } = options
  // Checked before `connect`, which would first report on the cluster of --dir.
  if (profile !== undefined && dir !== undefined) {
    throw new StoreError('USAGE', '--profile and --dir both name a cluster: give only one')
  }
  const controller = new AbortController()
  let interruptedWith: number | undefined
  const stopListening = surroundings.onInterrupt((exitCode) => {
    interruptedWith = exitCode
    controller.abort(new StoreError('CANCELLED', 'interrupted'))
  })
  const timer =
    timeoutMs === undefined
      ? undefined
      : setTimeout(() => {
          controller.abort(
            new StoreError(
              'TIMEOUT',
              `not done within --timeout ${options.timeout}: allow more time or check "holdfast status"`,
            ),
          )
        }, timeoutMs)
  let store: Store | undefined
  try {
    const onWarning = (message: string): void => warn(surroundings, message)
    store = await surroundings.connect({
      meta,
      dir,
      profile,
      ...securityOfFlags(options),
      onWarning,
      retryMs: timeoutMs,
      sessions,
    })
    const run = createRun(withoutOtherLogs(surroundings, options), store, options.json === true, controller.signal)
    await warnOfTooFewNodes(run, store, options.replicas)
    await body(run)
  } catch (error) {
    if (interruptedWith !== undefined) throw new ExitWith(interruptedWith)
    throw error
  } finally {
    clearTimeout(timer)
    await store?.close()
    stopListening()
  }
  if (interruptedWith !== undefined) throw new ExitWith(interruptedWith)
}

/** The logs under ./.holdfast do not belong to the cluster of a profile. */
function withoutOtherLogs(surroundings: Surroundings, { profile, dir }: CommonOptions): Surroundings {
  const name = profile ?? (dir === undefined ? environmentOf(surroundings)['HOLDFAST_PROFILE'] : undefined)
  return (name ?? '') === '' ? surroundings : { ...surroundings, recentLogs: () => [] }
}

/** Warns if --replicas exceeds the number of storage nodes. A node holds at most one replica of a chunk. */
export async function warnOfTooFewNodes(run: Run, store: Store, replicas: string | undefined): Promise<void> {
  const wanted = Number(replicas)
  if (!(wanted > 1 && wanted <= limits.replicasMax)) return
  // The command itself reports a cluster that does not answer.
  const status = await store.admin.status({ ...run.limits, timeoutMs: 2000 }).catch(() => undefined)
  const nodes = status?.nodes.filter(({ mode }) => mode !== 'draining' && mode !== 'decommissioned').length
  if (nodes === undefined || nodes >= wanted) return
  warn(
    run.surroundings,
    `--replicas ${wanted} cannot be met: the cluster has ${plural(nodes, 'storage node')}, and each holds one replica. Writes fail if that is too few for --write; otherwise the data stays under-replicated until nodes are added`,
  )
}

function createRun(surroundings: Surroundings, store: Store, json: boolean, signal: AbortSignal): Run {
  const print = (text: string): void => {
    surroundings.stdout.write(`${text}\n`)
  }
  return {
    store,
    json,
    surroundings,
    limits: { signal },
    print,
    result: (value, text) => print(json ? JSON.stringify(value) : text),
    progress: (label, totalBytes) => new Progress(surroundings.stderr, label, totalBytes),
  }
}

/**
 * For the last call of a command. If the change has ended the caller's right to see its result, this prints what is known
 * and ends the command with success.
 */
export async function orApplied<T>(run: Run, change: Promise<T>, value: unknown, text: string): Promise<T> {
  try {
    return await change
  } catch (error) {
    if (!isStoreError(error) || error.details.reason !== 'already-applied') throw error
    warn(run.surroundings, error.message)
    run.result(value, text)
    throw new ExitWith(0)
  }
}

/** Adds the closest bucket name to the NOT_FOUND error of a missing bucket. Rethrows other errors unchanged. */
export async function suggestBucket<T>(run: Run, bucket: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work()
  } catch (error) {
    if (!isStoreError(error) || error.code !== 'NOT_FOUND' || error.details.suggestion !== undefined) throw error
    const buckets = await run.store.buckets.list({ ...run.limits, timeoutMs: 2000 }).catch(() => [])
    const names = buckets.map((entry) => entry.name)
    if (names.includes(bucket)) throw error
    const suggestion = closest(bucket, names)
    throw new StoreError('NOT_FOUND', error.message, {
      cause: error.cause,
      details: suggestion === undefined ? error.details : { ...error.details, suggestion },
    })
  }
}

async function hasBelow(run: Run, bucket: string, prefix: string): Promise<boolean> {
  const entries = run.store.list(bucket, { ...run.limits, prefix })
  const first = await entries.next()
  await entries.return()
  return first.done !== true
}

/** If a missing key is the prefix of other objects, like a directory, says so in the error and appends `advice`. */
export async function suggestBelow<T>(
  run: Run,
  { bucket, key }: { readonly bucket: string; readonly key: string },
  advice: string,
  work: () => Promise<T>,
): Promise<T> {
  try {
    return await suggestBucket(run, bucket, work)
  } catch (error) {
    if (!isStoreError(error) || error.code !== 'NOT_FOUND') throw error
    if (!(await hasBelow(run, bucket, key.endsWith('/') ? key : `${key}/`).catch(() => false))) throw error
    throw new StoreError(
      'NOT_FOUND',
      `${quote(`${bucket}/${key}`)} is not an object, but a prefix of other objects: ${advice}`,
      {
        cause: error,
      },
    )
  }
}

function oneLine(text: string): string {
  return text.replace(/\s*[\r\n]+\s*/g, ' ').trim()
}

/** Formats an error for stderr. With `verbose`, the chain of causes follows. */
export function describeError(error: StoreError, verbose: boolean): string {
  const { suggestion } = error.details
  const hint =
    suggestion === undefined || error.message.includes(suggestion) ? '' : ` (did you mean ${quote(suggestion)}?)`
  const lines = [`holdfast: ${oneLine(error.message)}${hint}`]
  if (verbose) {
    const { trace } = error.details
    lines[0] += ` [${error.code}, outcome ${error.outcome}${trace === undefined ? '' : `, trace ${trace}`}]`
    let cause: unknown = error.cause
    for (let depth = 0; cause instanceof Error && depth < 10; depth++) {
      const code = isStoreError(cause) ? ` [${cause.code}]` : ''
      lines.push(`  caused by: ${oneLine(cause.message)}${code}`)
      if (error.code === 'INTERNAL' && cause.stack !== undefined) lines.push(cause.stack)
      cause = cause.cause
    }
  }
  return lines.join('\n')
}

/** Prints an error and returns its exit code. */
export function reportError(surroundings: Pick<Surroundings, 'stderr'>, error: unknown, verbose: boolean): number {
  if (error instanceof ExitWith) return error.exitCode
  const failure = asStoreError(error, 'internal error')
  surroundings.stderr.write(`${describeError(failure, verbose)}\n`)
  return errorTable[failure.code].exit
}
