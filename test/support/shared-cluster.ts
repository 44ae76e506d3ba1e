/**
 * One cluster of the default shape for all test files in a process. tools/suite/parts.ts lists the files that run together.
 * A test that uses it must leave every node running, and use buckets of its own.
 */

import { TestCluster } from './cluster.ts'

let starting: Promise<TestCluster> | undefined

export function sharedCluster(): Promise<TestCluster> {
  starting ??= TestCluster.start()
  return starting
}

// Outside of a suite, this is a root hook: it runs after the last file.
after(async () => {
  const cluster = await starting?.catch(() => undefined)
  await cluster?.stop()
})
