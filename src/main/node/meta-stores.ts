/** The drivers behind what a meta node keeps in its directory: for the node itself, and for what works on it offline. */

import { join } from 'node:path'
import { createNodeEntropy } from '../../drivers/system/entropy.ts'
import { openExtentFiles } from '../../drivers/fs/extents.ts'
import { createFiles, setAside } from '../../drivers/fs/files.ts'
import { createLevelFactory } from '../../drivers/leveldb/kv.ts'
import { type NodeStores, segmentsName } from '../../meta/wal/backend.ts'

/** The state is written all the time and its records are many and small: what is merged less often costs less. */
const stateWriteBufferBytes = 64 * 1024 * 1024

export function metaStores(directory: string): NodeStores {
  return {
    files: createFiles(directory),
    kv: createLevelFactory(directory, { writeBufferBytes: stateWriteBufferBytes }),
    segments: () => openExtentFiles(join(directory, segmentsName)),
    entropy: createNodeEntropy(),
    setAside: (name) => setAside(directory, name),
  }
}
