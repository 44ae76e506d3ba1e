/** The program of a thread that derives one key and ends. */

import { pbkdf2Sync } from 'node:crypto'
import { parentPort, workerData } from 'node:worker_threads'
import { argon2id } from 'hash-wasm'
import type { Derivation } from '../../ports/compute/key-derivation.ts'

const keyBytes = 32
const { how, password, salt } = workerData as { how: Derivation; password: string; salt: Uint8Array }

const key =
  how.kind === 'pbkdf2-sha256'
    ? pbkdf2Sync(password, salt, how.iterations, keyBytes, 'sha256')
    : await argon2id({
        password,
        salt,
        iterations: how.passes,
        memorySize: how.memoryKiB,
        parallelism: how.lanes,
        hashLength: keyBytes,
        outputType: 'binary',
      })
parentPort?.postMessage(Uint8Array.from(key), [])
