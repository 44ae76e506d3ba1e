/** Keeps blocking calls out of the code that handles data disks. One such call to a hung disk stops the whole process. */

import { codeOnly, type Finding, lineAt, type SourceFile } from './source.ts'

const diskCode = /^src\/(drivers\/(fs|leveldb)|main\/node)\//
/** A store from `createLevelFactory` takes LevelDB's mutex on the calling thread. */
const blockingCall = /\b(\w+Sync|createLevelFactory)\(/g

/** The files that may block, each with what it waits for. */
const exceptions: Readonly<Record<string, string>> = {
  'src/drivers/fs/aligned-memory.ts': '/proc',
  'src/drivers/fs/disk-reader.ts': 'the disk of an offline tool',
  'src/drivers/fs/faulty-extents.ts': "a drill's file",
  'src/drivers/fs/spool-folders.ts': "/run, /dev/shm, or the directory of an NBD gateway's socket",
  'src/drivers/fs/thread-pool.ts': '/proc',
  'src/drivers/leveldb/kv.ts': 'the meta directory, or a disk on its index thread',
  'src/drivers/leveldb/plain-store.ts': 'the meta directory, or a disk on its index thread',
  'src/drivers/leveldb/reads/snapshot.ts': 'the meta directory',
  'src/drivers/leveldb/tables/manifest.ts': 'the meta directory, or a disk on its index thread',
  'src/drivers/leveldb/tables/reader.ts': 'the meta directory, or a disk on its index thread',
  'src/drivers/leveldb/tables/stale-keys.ts': 'nothing: it passes the call on',
  'src/drivers/leveldb/tables/unchecked.ts': 'the meta directory',
  'src/drivers/leveldb/tables/verified-store.ts': 'the meta directory',
  'src/drivers/leveldb/thread/factory.ts': 'nothing: it replaces the calls that block',
  'src/drivers/leveldb/thread/private-addon.ts': 'a temporary directory, on an index thread',
  'src/drivers/leveldb/thread/program.ts': 'a disk, on its index thread',
  'src/main/node/disks/mounts.ts': '/etc and /proc',
  'src/main/node/meta-stores.ts': 'the meta directory',
}

export function checkBlocking(files: readonly SourceFile[]): Finding[] {
  return files
    .filter(({ path }) => diskCode.test(path) && !(path in exceptions))
    .flatMap(({ path, text }) => {
      const code = codeOnly(text, true)
      return [...code.matchAll(blockingCall)].map((match) => ({
        path,
        line: lineAt(code, match.index),
        message: `"${match[1]}" could make the main thread wait for a data disk: use an asynchronous call`,
      }))
    })
}
