/** A meta node that is started in the wrong place. */

import { expect } from 'chai'
import { loadConfig } from '../../../src/config/load.ts'
import { metaConfig } from '../../../src/config/node-config.ts'
import { metaOptions } from '../../../src/config/options.ts'
import { createNodeEnv } from '../../../src/main/compose.ts'
import { createMetaNode } from '../../../src/meta/meta.ts'
import { MemoryExtents, MemoryFiles } from '../../support/fakes/memory-extents.ts'
import { MemoryKvFactory } from '../../support/fakes/memory-kv.ts'
import { codeOf } from '../../support/outcomes.ts'

describe('a meta node in the directory of a disk', () => {
  it('is refused and leaves nothing there', async () => {
    const env = await createNodeEnv({ level: 'error' })
    const files = new MemoryFiles()
    files.contents.set('identity', new Uint8Array(1))
    const kv = new MemoryKvFactory()
    const stores = { files, kv, segments: async () => new MemoryExtents(), entropy: env.entropy }
    const flags = { id: 'm1', listen: '127.0.0.1:1', data: '/disk', peers: 'm1=127.0.0.1:1' }
    const node = createMetaNode(env, stores, metaConfig(loadConfig(metaOptions, { flags, environment: {} })))
    expect(await codeOf(node.start())).to.equal('WRONG_CLUSTER')
    expect([kv.names, [...files.contents.keys()]]).to.deep.equal([[], ['identity']])
    await env.net.close()
  })
})
