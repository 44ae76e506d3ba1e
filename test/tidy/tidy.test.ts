/** The checks that keep the layers apart must themselves notice: each rule is broken here once and has to be found. */

import { expect } from 'chai'
import { checkBanned } from '../../tools/tidy/banned.ts'
import { checkBlocking } from '../../tools/tidy/blocking.ts'
import { checkFolders } from '../../tools/tidy/folders.ts'
import { checkLayers } from '../../tools/tidy/layers.ts'
import { codeOnly, importsOf } from '../../tools/tidy/source.ts'

function layerFindings(path: string, text: string): string[] {
  return checkLayers([{ path, text }]).map((finding) => finding.message)
}

function bannedFindings(path: string, text: string): string[] {
  return checkBanned([{ path, text: `/** A file. */\n${text}\n` }]).map((finding) => finding.message)
}

describe('tidy: blocking calls', () => {
  it('finds them only in the code of data disks', () => {
    const text = '// readSync(fd)\nfs.statSync(path)\ncreateLevelFactory(path)\nawait handle.sync()'
    expect(checkBlocking([{ path: 'src/main/node/a.ts', text }]).map(({ line }) => line)).to.eql([2, 3])
    expect(checkBlocking([{ path: 'src/config/a.ts', text }])).to.eql([])
  })
})

describe('tidy: source scanner', () => {
  it('blanks comments, strings and regular expressions but keeps code in template holes', () => {
    const code = codeOnly(
      "const a = 'Date' // Date\nconst b = `Date ${Date.now()}` /* Date */\nconst c = /Date'/",
      true,
    )
    expect(code.match(/Date/g)).to.have.length(1)
    expect(code.split('\n')).to.have.length(3)
  })

  it('finds static, type, re-export and dynamic imports with their lines', () => {
    const text =
      "import a from './a.ts'\nimport type { b } from './b.ts'\nexport { c } from './c.ts'\nconst d = await import('./d.ts')\nimport './e.ts'\n// import './f.ts'"
    expect(importsOf(text)).to.deep.equal([
      { line: 1, from: './a.ts' },
      { line: 2, from: './b.ts' },
      { line: 3, from: './c.ts' },
      { line: 4, from: './d.ts' },
      { line: 5, from: './e.ts' },
    ])
  })

  it('takes no string that says "from" for an import', () => {
    expect(importsOf("pick(copy, 'from', 'to')\npick(copy, 'import', 'to')")).to.deep.equal([])
  })
})

describe('tidy: layer table', () => {
  it('refuses a service that imports a driver, also only its type', () => {
    const text = "import type { x } from '../../drivers/leveldb/kv.ts'"
    expect(layerFindings('src/meta/rpc/a.ts', text)[0]).to.contain('src/drivers/leveldb/kv.ts')
  })

  it('refuses a core that imports a port, a package or async ground', () => {
    expect(layerFindings('src/core/raft/a.ts', "import type { Clock } from '../../ports/clock.ts'")).to.have.length(1)
    expect(layerFindings('src/core/raft/a.ts', "import { x } from 'level'")).to.have.length(1)
    expect(layerFindings('src/core/raft/a.ts', "import { x } from '../../base/async/mutex.ts'")).to.have.length(1)
  })

  it('lets services see the types of the configuration and nothing else of it', () => {
    expect(layerFindings('src/meta/rpc/a.ts', "import type { x } from '../../config/types.ts'")).to.have.length(0)
    expect(layerFindings('src/meta/rpc/a.ts', "import { x } from '../../config/load.ts'")).to.have.length(1)
  })

  it('refuses imports between the meta node and the storage node', () => {
    expect(layerFindings('src/meta/a.ts', "import type { x } from '../storage/types.ts'")).to.have.length(1)
    expect(layerFindings('src/storage/a.ts', "import type { x } from '../meta/meta.ts'")).to.have.length(1)
  })

  it('refuses a folder with more than 15 source files', () => {
    const files = Array.from({ length: 16 }, (_, i) => ({ path: `src/sdk/file-${i}.ts`, text: '' }))
    expect(checkFolders(files).map(({ path }) => path)).to.deep.equal(['src/sdk'])
    expect(checkFolders([...files.slice(1), { path: 'src/sdk/read/a.ts', text: '' }])).to.deep.equal([])
  })

  it('refuses a folder that has no row', () => {
    expect(layerFindings('src/stuff/a.ts', '')[0]).to.contain('not in the layer table')
  })
})

describe('tidy: banned words', () => {
  it('refuses clocks, timers and randomness of the machine below the drivers', () => {
    for (const text of ['Date.now()', 'setTimeout(f, 1)', 'Math.random()', 'process.exit()', 'console.log(1)']) {
      expect(bannedFindings('src/meta/rpc/a.ts', text), text).to.have.length(1)
    }
    expect(bannedFindings('src/drivers/a.ts', 'Date.now()')).to.have.length(0)
  })

  it('allows Node.js in the clients of the drills, and nowhere else in that layer', () => {
    const text = "import { connect } from 'node:net'\nBuffer.alloc(1)"
    const findings = (path: string): string[] => [...layerFindings(path, text), ...bannedFindings(path, text)]
    expect(findings('src/drills/clients/a.ts')).to.have.length(0)
    expect(findings('src/drills/a.ts')).to.have.length(2)
    expect(findings('src/sdk/clients/a.ts')).to.have.length(2)
    expect(layerFindings('src/drills/clients/a.ts', "import { a } from 'level'")).to.have.length(1)
  })

  it('does not mind the words as properties, in strings or in comments', () => {
    expect(bannedFindings('src/core/a.ts', "const x = { process: 1 }; x.process; 'Date'; // Date")).to.have.length(0)
  })

  it('refuses promises in cores', () => {
    expect(bannedFindings('src/core/a.ts', 'export async function f() {}')).to.have.length(1)
  })

  it('refuses barrels, default exports, a missing opening comment and empty names', () => {
    expect(bannedFindings('src/model/a.ts', "export * from './b.ts'")).to.have.length(1)
    expect(bannedFindings('src/model/a.ts', 'export default 1')).to.have.length(1)
    expect(checkBanned([{ path: 'src/model/a.ts', text: 'export const a = 1\n' }])).to.have.length(1)
    expect(bannedFindings('src/model/chunk-helper.ts', '')).to.have.length(1)
    expect(bannedFindings('src/model/data.ts', '')).to.have.length(1)
    expect(bannedFindings('src/model/data-frames.ts', '')).to.deep.equal([])
  })
})
