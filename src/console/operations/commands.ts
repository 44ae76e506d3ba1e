/**
 * Runs the body of a `holdfast` command for a caller, so that the console and the command line share one implementation.
 *
 * The command must not reach the console's machine for the user. Its environment and its terminal hold only what the form
 * gave, and a CA must be given as text, because the command line would take anything else for a path.
 */

import { Readable } from 'node:stream'
import type { Run, Surroundings } from '../../cli/context.ts'
import { Progress } from '../../cli/progress.ts'
import { metaAddresses } from '../../model/address.ts'
import { StoreError } from '../../model/errors.ts'
import type { Remote } from '../../replication/jobs/types.ts'
import type { S3Env } from '../../replication/s3/connection.ts'
import type { Store } from '../../sdk/api/types.ts'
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
export function caText(text: string | undefined): string | undefined {
  if (text === undefined || text.trim() === '') return undefined
  if (text.includes('-----BEGIN CERTIFICATE-----')) return text
  throw new StoreError('INVALID_ARGUMENT', 'the CA is not a certificate: paste its PEM text')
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
