/** Derives one key at a time. Each gets a new thread, because WebAssembly returns its memory only when the thread ends. */

import { Worker } from 'node:worker_threads'
import { Semaphore } from '../../base/async/semaphore.ts'
import { StoreError } from '../../model/errors.ts'
import type { DeriveKey } from '../../ports/compute/key-derivation.ts'

const waitingMax = 16

/** Settles when the thread has ended. */
function runThread(workerData: object): Promise<Uint8Array> {
  return new Promise((resolve, reject) => {
    let key: Uint8Array | undefined
    let cause: unknown
    // Without these options, the thread would load the operator's preloaded modules.
    new Worker(new URL('derivation-program.js', import.meta.url), { workerData, execArgv: [], env: {} })
      .on('message', (derived: Uint8Array) => (key = derived))
      .on('error', (error) => (cause = error))
      .on('exit', () => {
        if (key !== undefined) resolve(key)
        else reject(new StoreError('INTERNAL', 'derive a key: its thread has failed; try again', { cause }))
      })
  })
}

export function createKeyDerivation(): DeriveKey {
  const turn = new Semaphore(1)
  return async (how, password, salt, signal) => {
    if (turn.waiting >= waitingMax) throw new StoreError('OVERLOADED', 'too many keys wait to be derived: try again')
    const release = await turn.acquire(1, signal)
    // A view would send its whole buffer.
    return runThread({ how, password, salt: Uint8Array.from(salt) }).finally(release)
  }
}
