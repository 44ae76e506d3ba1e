/** The Directories port. This process makes no system call on such a path, so a hung mount costs it no thread. */

import { join } from 'node:path'
import { onAbort } from '../../../base/async/on-abort.ts'
import { withRunningTimeout } from '../../../base/async/timeout.ts'
import { asStoreError, type ErrorCode, StoreError } from '../../../model/errors.ts'
import type { Directories, Directory, DirectoryEntry, PathLocation } from '../../../ports/archive/directory.ts'
import { processClock } from '../../system/clock.ts'
import { startChild } from '../../system/spawner.ts'
import { type Answer, DirectoryChild } from './child.ts'
import { missingCure, ownUser, readCure, readOnlyCure, writeCure } from './cures.ts'
import type { Call } from './frames.ts'

export interface DirectoryLimits {
  /** For the first answer. A disk may have to spin up. */
  readonly openMs: number
  /** A slow disk may have to sync several packs first. */
  readonly callMs: number
}

/** Of one path. The kernel keeps a killed process while its disk hangs. */
const lingeringMax = 8
const peekBytes = 128

/** What a process does with a directory, which decides the advice after a refusal. */
type Use = 'read' | 'write' | 'create'

function failureOf(path: string, { kind }: Call, use: Use, failure: NonNullable<Answer['failure']>): StoreError {
  const { code, message, facts } = failure
  const advice = (cure: typeof readCure | false): string => (cure && facts ? `: ${cure(path, facts, ownUser())}` : '')
  const error = (own: ErrorCode, problem: string, cure: typeof readCure | false = false): StoreError =>
    new StoreError(own, `the directory ${path} ${problem} (${message})${advice(cure)}`)
  if (code === 'ENOSPC' || code === 'EDQUOT') return error('NO_SPACE', 'is full')
  if (code === 'EROFS') return error('IO', 'is read-only for this process', use !== 'read' && readOnlyCure)
  if (code === 'EACCES' || code === 'EPERM') {
    const cure = use === 'read' ? kind === 'open' && readCure : writeCure
    return error('IO', `refuses the user with id ${process.geteuid?.()}`, cure)
  }
  if (kind === 'open' && code === 'ENOENT')
    return new StoreError('NOT_FOUND', `the directory ${path} does not exist${advice(use === 'create' && missingCure)}`)
  if (kind === 'open' && code === 'ENOTDIR') return new StoreError('NOT_FOUND', `${path} is not a directory`)
  return error(kind === 'read' && code === 'EIO' ? 'CORRUPT' : 'UNAVAILABLE', 'has failed')
}

function hung(path: string): StoreError {
  return new StoreError('UNAVAILABLE', `the directory ${path} does not answer: check its disk or share`)
}

class ChildDirectories implements Directories {
  readonly #limits: DirectoryLimits
  readonly #use: Use
  /** By path, the processes that were killed and have not ended. */
  readonly #lingering = new Map<string, number>()

  constructor(limits: DirectoryLimits, use: Use) {
    this.#use = use
    this.#limits = limits
  }

  async open(path: string, signal: AbortSignal, isNew = false): Promise<Directory> {
    if (signal.aborted) throw asStoreError(signal.reason, 'open the directory')
    this.#requireRoom(path)
    const child = new DirectoryChild(path)
    let isOpen = true
    const close = (
      reason = new StoreError('UNAVAILABLE', `the directory ${path} was closed after a failure`),
    ): void => {
      if (isOpen) this.#linger(path, child.ended)
      isOpen = false
      child.close(reason)
    }
    const stopListening = onAbort(signal, () => close(asStoreError(signal.reason, 'use the directory')))
    child.ended.then(stopListening, stopListening)
    const send = async (call: Call, body?: readonly Uint8Array[]): Promise<Answer> => {
      const answer = await child.send(call, this.#limits[call.kind === 'open' ? 'openMs' : 'callMs'], body)
      if (answer.failure === undefined) return answer
      throw failureOf(path, call, isNew ? 'create' : this.#use, answer.failure)
    }
    await send({ kind: 'open', path }).catch((error: unknown) => {
      close()
      throw error
    })
    return {
      read: async (name, range, isUncached) => {
        const { value, body } = await send({ kind: 'read', name, range, isUncached })
        return value === true ? body : undefined
      },
      write: async (name, body) => (await send({ kind: 'write', name }, body)).value as number,
      rename: async (name, to) => void (await send({ kind: 'rename', name, to })),
      remove: async (name) => (await send({ kind: 'remove', name })).value as boolean,
      entries: async (name) => (await send({ kind: 'entries', name })).value as DirectoryEntry[],
      locate: async (name) => (await send({ kind: 'locate', name })).value as PathLocation | undefined,
      close: () => close(),
    }
  }

  async peek(path: string, name: string): Promise<string> {
    this.#requireRoom(path)
    // `timeout` ends the read if this process ends first.
    const args = [String(Math.ceil(this.#limits.openMs / 1000) + 1), 'head', '-c', String(peekBytes), join(path, name)]
    const [command = 'timeout', ...words] = process.platform === 'linux' ? ['timeout', ...args] : args.slice(1)
    const child = startChild(command, words, { PATH: process.env['PATH'], LC_ALL: 'C' })
    const { exitCode, output } = await withRunningTimeout(processClock, this.#limits.openMs, child.ended, () => {
      child.kill()
      this.#linger(path, child.ended)
      throw hung(path)
    })
    if (exitCode === 0) return output
    const cause = output.trim().split(': ').at(-1)
    if (cause === 'No such file or directory') throw new StoreError('NOT_FOUND', `${path} has no file ${name}`)
    throw new StoreError('UNAVAILABLE', `cannot read ${join(path, name)}: ${cause}`)
  }

  #requireRoom(path: string): void {
    if ((this.#lingering.get(path) ?? 0) >= lingeringMax) throw hung(path)
  }

  #linger(path: string, ended: Promise<unknown>): void {
    const count = (change: number): void => {
      const now = (this.#lingering.get(path) ?? 0) + change
      if (now === 0) this.#lingering.delete(path)
      else this.#lingering.set(path, now)
    }
    const onEnded = (): void => count(-1)
    count(1)
    ended.then(onEnded, onEnded)
  }
}

export function childDirectories(
  limits: DirectoryLimits = { openMs: 30_000, callMs: 120_000 },
  use: Exclude<Use, 'create'> = 'read',
): Directories {
  return new ChildDirectories(limits, use)
}
