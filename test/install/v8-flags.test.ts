/** The V8 flags of a server, on the version of Node.js that runs the tests. */

import { spawnSync } from 'node:child_process'
import { expect } from 'chai'
import { heapFlags, nodeSettings } from '../../src/main/node/node-settings.ts'

const program = `
  import { cachedDataVersionTag } from 'node:v8'
  import * as flags from '${new URL('../../src/main/launch/v8-flags.js', import.meta.url)}'
  const print = () => console.log(String(cachedDataVersionTag()))
  flags.resetHeapFlags()
  print()
  flags.stopPretenuring()
  flags.withStartFlags(print)
  flags.allowMoreShapes()
  flags.optimizeEarly()
  flags.scavengeOnOneThread()
`

function outputOf(args: readonly string[], env: NodeJS.ProcessEnv): string {
  const { stdout, stderr } = spawnSync(process.execPath, args, { env, encoding: 'utf8' })
  return stdout + stderr
}

describe('the V8 flags of a server', () => {
  it('are all known to V8, and are the defaults while code caches are loaded and saved', () => {
    const defaults = outputOf(['--print', 'String(v8.cachedDataVersionTag())'], {})
    const args = [...heapFlags, '--input-type=module', '--eval', program]
    expect(outputOf(args, nodeSettings('meta', {}))).to.equal(defaults.repeat(2))
  })
})
