/** Runs the restore of each rehearsal in a child process, so that its crash or its memory cannot end a live node. */

import { fork } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { mkdir, rm } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Rehearse } from '../../../archive/job/ports.ts'
import { rehearse } from '../../../archive/rehearse/rehearse.ts'
import type { TrialResult, TrialSite } from '../../../archive/rehearse/types.ts'
import type { ArchiveEnv } from '../../../archive/types.ts'
import { StoreError } from '../../../model/errors.ts'
import { throwIfAborted, withSignal } from '../../../sdk/call/scope.ts'
import { BackupDisk } from '../../../server/backups/disk.ts'
import { diskDirectory } from '../../node/directories.ts'
import { rehearsalPrefix, removeRehearsals } from '../scratch-folders.ts'
import type { TrialMessage, TrialRequest } from './messages.ts'

/** These name the live cluster, its keys and its trace collector. The last would slow the timed restore. */
const hiddenVariables = /^(HOLDFAST_|OTEL_|AWS_|MINIO_|MALLOC_MMAP_THRESHOLD_)/

async function runProcess(
  folder: string,
  request: Omit<TrialRequest, 'sampleBytes'>,
  ...[{ sampleBytes, onProgress, onDamage }, signal]: Parameters<TrialSite['run']>
): Promise<TrialResult> {
  throwIfAborted(signal)
  const child = fork(fileURLToPath(new URL('program.js', import.meta.url)), [folder], {
    env: Object.fromEntries(Object.entries(process.env).filter(([name]) => !hiddenVariables.test(name))),
    execArgv: [],
    serialization: 'advanced',
    stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
    // It must outlive a signal to the archiver's process group, to remove its files.
    detached: true,
  })
  const ended = new Promise<string>((done) => {
    child.on('error', ({ message }) => done(message)).once('exit', (code, name) => done(name ?? `exit code ${code}`))
  })
  const result = new Promise<TrialResult>((pass, fail) => {
    child.on('message', (told: TrialMessage) => {
      if (told.kind === 'progress') onProgress(told.count)
      else if (told.kind === 'damage') onDamage(told.name)
      else if (told.kind === 'passed') pass(told.result)
      else fail(new StoreError(told.code, told.message, { cause: new Error(told.detail) }))
    })
    const advice = 'check the free memory of the machine'
    ended.then((how) => fail(new StoreError('UNAVAILABLE', `its process ended (${how}): ${advice}`)), fail)
    child.send({ ...request, sampleBytes } satisfies TrialRequest, () => undefined)
  })
  try {
    return await withSignal(result, signal)
  } finally {
    child.kill('SIGKILL')
    await ended
    await rm(folder, { recursive: true, force: true })
  }
}

/** At once removes what a power failure has left in `directory`. */
export function rehearsalsIn(env: ArchiveEnv, directory: string): Rehearse {
  const cleared = removeRehearsals(directory)
  const disk = new BackupDisk(env, diskDirectory(directory))
  return async (request) => {
    const { access, archive, point } = request
    await cleared
    await mkdir(directory, { recursive: true, mode: 0o700 })
    const folder = join(resolve(directory), rehearsalPrefix + randomBytes(8).toString('hex'))
    return rehearse(env, request, {
      roomBytes: async () => (await disk.room()).roomBytes,
      run: (...options) => runProcess(folder, { access, point, masterKeys: archive.masterKeys() }, ...options),
    })
  }
}
