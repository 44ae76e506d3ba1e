/** The storage drivers for a meta node's directory, used by the node and by the offline tools. */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createNodeEntropy } from '../../drivers/system/entropy.ts'
import { machineId } from '../../drivers/system/machine-id.ts'
import { openExtentFiles } from '../../drivers/fs/extents.ts'
import { createFiles, setAside } from '../../drivers/fs/files.ts'
import { createLevelFactory } from '../../drivers/leveldb/kv.ts'
import { failureFile } from '../../meta/state/failure-note.ts'
import { type NodeStores, segmentsName } from '../../meta/wal/backend.ts'

/** The state gets constant small writes. A large write buffer makes LevelDB compact less often. */
const stateWriteBufferBytes = 64 * 1024 * 1024
/** The state is flushed after 200 ms or 1 MiB of writes. */
const tailCopyBytes = 4 * 1024 * 1024

export function metaStores(directory: string): NodeStores {
  return {
    files: createFiles(directory),
    kv: createLevelFactory(directory, {
      writeBufferBytes: stateWriteBufferBytes,
      isVerified: (name) => name.startsWith('state'),
    }),
    segments: () => openExtentFiles(join(directory, segmentsName), { isSequential: true }),
    entropy: createNodeEntropy(),
    tailCopy: { bytes: tailCopyBytes, bootId: process.platform === 'linux' ? machineId() : undefined },
    setAside: (name) => setAside(directory, name),
  }
}

/** For a process that is about to exit, and so cannot wait for a promise. */
export function writeFailureNote(directory: string, content: Uint8Array): void {
  writeFileSync(join(directory, failureFile), content, { mode: 0o600 })
}
