/**
 * A third-party client, built from the .proto files with only protobufjs and http2, stores and reads data. test/long
 * has a Python client, which needs packages from outside npm.
 */

import { resolve } from 'node:path'
import { expect } from 'chai'
import type { TestCluster } from '../support/cluster.ts'
import { runCommand } from '../support/processes.ts'
import { sharedCluster } from '../support/shared-cluster.ts'

/** The repository: where proto/ and the scripts are, whether this runs from dist or from another build. */
const repository = process.cwd()

describe('real processes: third-party clients with only the .proto files', () => {
  let cluster: TestCluster

  before(async () => {
    cluster = await sharedCluster()
  })

  it('a protobufjs and http2 client stores and reads a chunk and an object', async () => {
    const script = resolve(repository, 'test/foreign/client.mjs')
    const { code, output } = await runCommand(process.execPath, [
      script,
      cluster.meta[0] ?? '',
      resolve(repository, 'proto'),
      'strangers',
    ])
    expect(code, output).to.equal(0)
    expect(output).to.match(/^ok /m)
    expect(await cluster.ok(['ls', 'strangers', '--recursive'])).to.contain('from/a/stranger')
  })
})
