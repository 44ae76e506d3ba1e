/** What each entry point says on an old Node.js. The version is pretended here. long/package/bare-debian uses a real one. */

import { spawnSync, type SpawnSyncReturns } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { expect } from 'chai'
import { temporaryDirectory } from '../support/temporary-directory.ts'

describe('an old Node.js', () => {
  const at = temporaryDirectory()

  function runOn(version: string, script: string): SpawnSyncReturns<string> {
    writeFileSync(at('version.cjs'), `Object.defineProperty(process.versions, 'node', { value: '${version}' })`)
    const env = { PATH: process.env['PATH'], NODE_OPTIONS: `--require ${at('version.cjs')}` }
    return spawnSync('sh', ['-c', script], { env, encoding: 'utf8' })
  }

  for (const script of [
    'bin/holdfast status',
    'bin/holdfast storage --help',
    'node dist/src/main/cli.js status',
    `node --input-type=module -e "import 'holdfast'"`,
    'node dist/tools/package.js --help',
    'node dist/tools/run-tests.js --help',
    'npm_command=ci npm_config_local_prefix=. sh tools/prepare.sh',
    'sh tools/build.sh',
  ]) {
    it(`is refused in one line by: ${script}`, () => {
      const { status, stdout, stderr } = runOn('20.18.3', script)
      expect(stderr).to.match(/^Holdfast needs Node\.js 26 or newer, and this is 20\.18\.3\. .*\n$/)
      expect({ status, stdout }).to.deep.equal({ status: 1, stdout: '' })
    })
  }

  it('is an error that a user of the SDK can catch', () => {
    const { status, stdout } = runOn('18.20.4', `node -e "import('holdfast').catch((e) => console.log(e.message))"`)
    expect(stdout).to.include('needs Node.js 26')
    expect(status).to.equal(0)
  })

  it('is one on which no earlier release ran', () => {
    const { engines } = JSON.parse(readFileSync('package.json', 'utf8')) as { engines: { node: string } }
    const required = `${engines.node.replace('>=', '')}.0.0`
    const versions = ['18.20.4', '20.9.0', '20.19.0', '21.7.3', '22.1.0', '22.2.0', '24.0.0', required]
    const accepted = versions.filter((one) => runOn(one, 'node <src/main/launch/node-version.ts').status === 0)
    expect(accepted).to.deep.equal(['20.19.0', '22.2.0', '24.0.0', '26.0.0'])
  })
})
