/**
 * Runs the body of a `holdfast` command for a caller, so that the console and the command line share one implementation.
 *
 * The command must not reach the console's machine for the user. Its environment and its terminal hold only what the form
 * gave, and a CA must be given as text, because the command line would take anything else for a path.
 */

import { Readable } from 'node:stream'
import type { Run, Surroundings } from '../../cli/context.ts'
import { Progress } from '../../cli/progress.ts'
import { enteredSecret } from '../../model/access/rules.ts'
import { metaAddresses } from '../../model/address.ts'
import { StoreError } from '../../model/errors.ts'
import type { Remote } from '../../replication/jobs/types.ts'
import type { S3Env } from '../../replication/s3/connection.ts'
import type { Store } from '../../sdk/api/types.ts'
import type { Input } from '../routes/input.ts'
import type { TaskIo } from './tasks.ts'

/** How the console reaches other stores. */
export interface Remotes {
  /** Opens a client of another cluster with exactly these settings. */
  readonly connect: (remote: Remote, retryMs: number | undefined) => Promise<Store>
  readonly s3Env: () => Promise<S3Env>
}

/** The key of another store. */
export interface RemoteKey {
  readonly accessKeyId: string
  readonly secretAccessKey: string
  readonly region?: string | undefined
}

/** Undefined for an empty text. Throws INVALID_ARGUMENT, without the text. */
function caText(text: string | undefined): string | undefined {
  if (text === undefined || text.trim() === '') return undefined
  if (text.includes('-----BEGIN CERTIFICATE-----')) return text
  throw new StoreError('INVALID_ARGUMENT', 'the CA is not a certificate: paste its PEM text')
}

/** The named fields that are not empty. */
export function given<Name extends string>(input: Input, ...names: Name[]): Partial<Record<Name, string>> {
  const values: Partial<Record<Name, string>> = {}
  for (const name of names) {
    const value = input.optional(name).trim()
    if (value !== '') values[name] = value
  }
  return values
}

export function caFlag(input: Input): { readonly remoteCa?: string } {
  const remoteCa = caText(input.optional('ca'))
  return remoteCa === undefined ? {} : { remoteCa }
}

export function keyOf(input: Input): RemoteKey {
  const { region } = given(input, 'region')
  if (region !== undefined && !/^[\w-]{1,64}$/.test(region)) {
    throw new StoreError('INVALID_ARGUMENT', 'the region is not valid: write for example eu-west-1')
  }
  return {
    accessKeyId: input.text('accessKeyId').trim(),
    secretAccessKey: enteredSecret(input.text('secretAccessKey')),
    region,
  }
}

/** For a command whose result a table of the page shows. */
export function quietly(run: Run): Run {
  return { ...run, result: () => undefined }
}

function unavailable(): never {
  throw new StoreError('USAGE', 'this console cannot reach other stores')
}

export function commandRun(store: Store, remotes: Remotes | undefined, io: TaskIo, key?: RemoteKey): Run {
  const terminal = { write: io.print }
  const surroundings: Surroundings = {
    connect: ({ meta = '', ca, credentials, retryMs }) =>
      (remotes ?? unavailable()).connect({ meta: metaAddresses(meta), ca: caText(ca), credentials }, retryMs),
    s3Env: () => (remotes ?? unavailable()).s3Env(),
    environment: {
      AWS_ACCESS_KEY_ID: key?.accessKeyId,
      AWS_SECRET_ACCESS_KEY: key?.secretAccessKey,
      AWS_REGION: key?.region,
    },
    stdout: terminal,
    stderr: terminal,
    stdin: Readable.from([]),
    promptSecret: () => Promise.resolve(key?.secretAccessKey ?? ''),
    writeOut: () => Promise.resolve(),
    recentLogs: () => [],
    onInterrupt: () => () => undefined,
  }
  return {
    store,
    json: false,
    surroundings,
    limits: { signal: io.signal },
    print: io.print,
    result: (_value, text) => io.print(text),
    progress: (label, totalBytes) => {
      const progress = new Progress(terminal, label, totalBytes)
      io.showProgress(() => progress.line(Date.now()))
      return progress
    },
  }
}
