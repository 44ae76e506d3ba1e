/** The storage drivers for a meta node's directory, used by the node and by the offline tools. */

import { join } from 'node:path'
import { createNodeEntropy } from '../../drivers/system/entropy.ts'
import { openExtentFiles } from '../../drivers/fs/extents.ts'
import { createFiles, setAside } from '../../drivers/fs/files.ts'
import { createLevelFactory } from '../../drivers/leveldb/kv.ts'
import { type NodeStores, segmentsName } from '../../meta/wal/backend.ts'

/** The state gets constant small writes. A large write buffer makes LevelDB compact less often. */
const stateWriteBufferBytes = 64 * 1024 * 1024

export function metaStores(directory: string): NodeStores {
  return {
    files: createFiles(directory),
    kv: createLevelFactory(directory, { writeBufferBytes: stateWriteBufferBytes }),
    segments: () => openExtentFiles(join(directory, segmentsName), { isSequential: true }),
    entropy: createNodeEntropy(),
    setAside: (name) => setAside(directory, name),
  }
}
