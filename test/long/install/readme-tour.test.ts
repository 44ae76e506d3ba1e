/** Follows the README's tour on the cluster of `npm start`, in a directory that stands for the checkout. */

import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { expect } from 'chai'
import { startUp, stopUp } from '../../support/local-cluster.ts'
import { type Running, spawnProgram } from '../../support/processes.ts'
import { blocksIn, blocksOf } from '../../support/readme.ts'
import { requires } from '../../support/requires.ts'

/** The blocks under a heading of the README. */
function blocksUnder(heading: string): string[] {
  const sections = readFileSync('README.md', 'utf8').split(/^## /m)
  return blocksIn(sections.find((section) => section.startsWith(`${heading}\n`)) ?? expect.fail(heading))
}

/** containers/compose runs the block that needs Docker. */
const tour = blocksUnder('A short tour').filter((code) => !code.startsWith('docker'))

describe('the README', function () {
  this.timeout(240_000)
  let home: string
  let up: Running | undefined

  before(() => {
    home = mkdtempSync(join(tmpdir(), 'holdfast-tour-'))
  })
  after(async () => {
    await stopUp(up)
    rmSync(home, { recursive: true, force: true })
  })

  it('has the same commands in Chinese', () => {
    for (const language of ['sh', 'js'])
      expect(blocksOf('README.zh-CN.md', language)).to.deep.equal(blocksOf('README.md', language))
  })

  it('has no block that no test runs', () => {
    const [servers = ''] = blocksUnder('Three machines')
    const compose = blocksOf('README.md').find((code) => code.startsWith('docker'))
    expect(blocksOf('README.md')).to.eql(['npm ci && npm start\nnpm ci && npm test\n', ...tour, compose, servers])
    // package/ten-commands and package/archive-directory run these pages on packaged machines.
    const tested = ['server', 'archive-directory'].flatMap((page) => blocksOf(`docs/operating/${page}.md`))
    expect(tested.flatMap((code) => code.split('\n'))).to.include.members(servers.trim().split('\n'))
  })

  requires('aws').it('has a tour and a program that work as written, also a second time', async () => {
    for (const name of ['bin', 'dist', 'README.md']) symlinkSync(resolve(name), join(home, name))
    cpSync('package.json', join(home, 'package.json'))
    writeFileSync(join(home, 'hello.js'), blocksOf('README.md', 'js').join(''))
    cpSync('docs', join(home, 'docs'), { recursive: true })
    up = await startUp(join(home, '.holdfast'), [])
    // On a busy machine, the drill's comparison of speeds would decide the test.
    const lenient = '--warm 500ms --measure 2s --response-time 100000 --throughput 100 --cpu 1000'
    const script = `${tour.join('')}node hello.js`
      .replace('--live --yes', `--live --yes ${lenient}`)
      // A terminal gets the summary.
      .replace('holdfast status', 'holdfast status --summary')
    const env = { HOME: home, XDG_CONFIG_HOME: home, AWS_EC2_METADATA_DISABLED: 'true' }
    for (const run of ['first', 'second']) {
      const { code, stdout, stderr } = await spawnProgram('sh', ['-ec', script], { cwd: home, env }).ended
      expect(code, `${run} run: ${stdout}${stderr}`).to.equal(0)
      expect(stdout, 'ls --deleted').to.include('design/undo.md')
      expect(stdout).to.match(/^\d{4}-\d\d-\d\d \S+ +\d+ console\.png$/m)
      expect(stdout).to.include('nothing was lost')
      expect(stdout).to.match(/^healthy: .* gaps\n[^]*a wrong delete +yes[^]*^note +this local cluster/m)
      expect(stdout).to.match(/\nhello\n$/)
      // The archive's point was made after the undo, so its copy shows that both brought every file back.
      const [, copy] = /into bucket (copy-\d+)/.exec(stdout) ?? expect.fail(stdout)
      const compare = `bin/holdfast get -r ${copy}/docs ${run} && diff -r docs ${run}`
      const compared = await spawnProgram('sh', ['-ec', compare], { cwd: home, env }).ended
      expect(compared.code, compared.stdout + compared.stderr).to.equal(0)
    }
  })
})
