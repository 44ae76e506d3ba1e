/** Follows the README's tour on the cluster of `npm start`, in a directory that stands for the checkout. */

import { cpSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { expect } from 'chai'
import { startUp, stopUp } from '../../support/local-cluster.ts'
import { type Running, spawnProgram } from '../../support/processes.ts'
import { blocksOf } from '../../support/readme.ts'
import { requires } from '../../support/requires.ts'

/** A text of each block that needs Docker or root, and the pages with the same commands that those tests run. */
const runElsewhere: Readonly<Record<string, readonly string[]>> = {
  // containers/compose and package/ten-commands read these from the README.
  'docker compose up': [],
  'server --init': [],
  // containers/server-container
  'SECRET=': ['server'],
  // first-year/first-year
  'migrate start': ['migrate'],
  // first-year/recover
  'archive add': ['backup', 'recover'],
}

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
    const [first, tour, ...rest] = blocksOf('README.md')
    expect([first, tour?.includes('holdfast env')]).to.eql(['npm ci && npm start\nnpm ci && npm test\n', true])
    for (const block of rest) {
      const [, pages] = Object.entries(runElsewhere).find(([part]) => block.includes(part)) ?? expect.fail(block)
      const lines = pages.flatMap((page) => blocksOf(`docs/operating/${page}.md`)).flatMap((code) => code.split('\n'))
      if (pages.length > 0) expect(lines).to.include.members(block.trim().split('\n'))
    }
  })

  requires('aws').it('has a tour and a program that work as written', async () => {
    for (const name of ['bin', 'dist', 'README.md']) symlinkSync(resolve(name), join(home, name))
    cpSync('package.json', join(home, 'package.json'))
    writeFileSync(join(home, 'hello.js'), blocksOf('README.md', 'js').join(''))
    cpSync('docs', join(home, 'docs'), { recursive: true })
    up = await startUp(join(home, '.holdfast'), [])
    const tour = blocksOf('README.md').find((code) => code.includes('holdfast env')) ?? ''
    // On a busy machine, the drill's comparison of speeds would decide the test.
    const lenient = '--warm 500ms --measure 2s --response-time 100000 --throughput 100 --cpu 1000'
    const script = `${tour.replace('--live --yes', `--live --yes ${lenient}`)}node hello.js`
    const env = { HOME: home, XDG_CONFIG_HOME: home, AWS_EC2_METADATA_DISABLED: 'true' }
    const { code, stdout, stderr } = await spawnProgram('sh', ['-ec', script], { cwd: home, env }).ended
    expect(code, stdout + stderr).to.equal(0)
    expect(stdout).to.match(/^\d{4}-\d\d-\d\d \S+ +\d+ console\.png$/m)
    expect(stdout).to.include('nothing was lost')
    expect(stdout).to.match(/\nhello\n$/)
  })
})
