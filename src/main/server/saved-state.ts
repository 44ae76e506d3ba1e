/** `server.json`, in which `holdfast server` keeps what it needs for its next start. It is replaced atomically. */

import { renameSync } from 'node:fs'
import { join } from 'node:path'
import { writePrivate } from '../../config/private-file.ts'
import { isMissingFile, readSmallFile } from '../../config/small-file.ts'
import { syncDirectory } from '../../drivers/fs/files.ts'
import { StoreError } from '../../model/errors.ts'
import { serverStateName } from '../local/cluster-file.ts'

const format = 1

export interface ServerState {
  /** The values of `savedServerOptions` that were given. */
  readonly options: Readonly<Record<string, string | number | readonly string[]>>
  /** The storage node of each disk that has held data, by its path. */
  readonly disks: Readonly<Record<string, string>>
  /** Preset buckets that were created. One that is deleted later stays deleted. */
  readonly buckets: readonly string[]
  /** The digest of the last file of `--apply` that was applied, by this machine or another. */
  readonly applied?: string | undefined
  /** Set while `--init` or `--restore` has not finished. */
  readonly unfinished?: 'init' | 'restore' | undefined
  /** Why the cluster refused this machine at the last contact. Then `--join` joins again instead of restarting. */
  readonly refusal?: 'unknown' | 'revoked' | undefined
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

function read(path: string): ServerState {
  let parsed: unknown
  try {
    parsed = JSON.parse(readSmallFile(path))
  } catch (error) {
    if (isMissingFile(error)) return { options: {}, disks: {}, buckets: [] }
    if (!(error instanceof SyntaxError)) throw new StoreError('IO', `read ${path}: ${(error as Error).message}`)
  }
  const { format: found, ...state } = isObject(parsed) ? parsed : {}
  if (typeof found === 'number' && found > format) {
    throw new StoreError('INCOMPATIBLE_VERSION', `${path} has format ${found}: use a newer Holdfast`)
  }
  if (isObject(state['options']) && isObject(state['disks']) && Array.isArray(state['buckets'])) {
    return state as unknown as ServerState
  }
  throw new StoreError('CORRUPT', `${path} is damaged: remove it, and start with all flags of the first start`)
}

export class SavedState {
  readonly #dir: string
  #current: ServerState

  /** Throws IO, CORRUPT or INCOMPATIBLE_VERSION. A missing file gives an empty state. */
  constructor(dir: string) {
    this.#dir = dir
    this.#current = read(join(dir, serverStateName))
  }

  get current(): ServerState {
    return this.#current
  }

  /** Durable when it resolves. An unchanged state is not written, so that a machine restarts on a full filesystem. */
  async update(change: Partial<ServerState>): Promise<void> {
    const next = { ...this.#current, ...change }
    if (JSON.stringify(next) === JSON.stringify(this.#current)) return
    writePrivate(join(this.#dir, serverStateName), `${JSON.stringify({ format, ...next }, null, 2)}\n`, renameSync)
    this.#current = next
    await syncDirectory(this.#dir)
  }
}
