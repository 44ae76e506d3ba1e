/** The unit's ExecStart and bin/holdfast-launch, with shell scripts as releases (roll rules 2 and 3). */

import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { rollLimits } from '../../src/model/releases/release.ts'
import { newestVersion } from '../../src/model/version.ts'
import { spawnProgram } from '../support/processes.ts'

const unit = readFileSync('deploy/systemd/holdfast-server.service', 'utf8')
const script = /^ExecStart=\/bin\/sh -c '(.*)' holdfast server/m.exec(unit)![1]!.replaceAll('$$', () => '$')

describe('the launcher', () => {
  let root = ''
  const write = (name: string, text: string, mode = 0o644): void => writeFileSync(join(root, name), text, { mode })

  function install(version: string, body = '', folder = 'releases'): void {
    const bin = `${folder}/${version}/bin`
    mkdirSync(join(root, bin), { recursive: true })
    write(`${bin}/holdfast`, `#!/bin/sh\necho ${version}\n${body}\n`, 0o755)
    cpSync('bin/holdfast-launch', join(root, bin, 'holdfast-launch'))
    rmSync(join(root, 'holdfast'), { force: true })
    symlinkSync(join(root, bin, 'holdfast'), join(root, 'holdfast'))
  }

  /** Resolves to what the release has printed. */
  async function start(): Promise<string> {
    const words = ['-c', script, 'holdfast', 'server', '--data', join(root, 'overridden'), `--data=${root}`]
    return (
      await spawnProgram('/bin/sh', words, { env: { PATH: `${root}:/usr/bin:/bin` }, cwd: root }).ended
    ).stdout.trim()
  }

  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), 'holdfast launch-'))
    write('sleep', '#!/bin/sh\nexec /bin/sleep 0.05\n', 0o755)
    install('1.0')
    write('release', '1.0\n')
  })
  afterEach(() => rmSync(root, { recursive: true }))

  it('keeps the release after an install, and takes the last one if the file names none', async () => {
    install('1.1')
    expect(await start()).to.equal('1.0')
    for (const text of ['', '0.9\n', '1.0/../1.0\n', '\0\0\0']) {
      write('release', text)
      expect(await start(), text).to.equal('1.1')
    }
  })

  for (const [fault, body] of Object.entries({
    crashes: 'exit 1',
    hangs: 'exec /bin/sleep 600',
    'ignores SIGTERM': "trap '' TERM; exec /bin/sleep 600",
  })) {
    it(`goes back from a release that ${fault}`, async () => {
      install('1.1', body)
      write('release.next', '1.1\n5\n')
      await start()
      expect(readFileSync(join(root, 'release.trial'), 'utf8')).to.equal('1.1\n5\n')
      expect(await start()).to.equal('1.0')
    })
  }

  it('leaves a release running that has recorded itself', async () => {
    install('1.1', 'echo 1.1 > release; /bin/sleep 1; echo alive')
    write('release.next', '1.1\n10\n')
    expect(await start()).to.equal('1.1\nalive')
  })

  it('begins no trial that it cannot mark as begun', async () => {
    install('1.1')
    write('release.next', '1.1\n5\n')
    write('mv', '#!/bin/sh\nexit 1\n', 0o755)
    expect(await start()).to.equal('1.0')
  })

  it('starts an npm install in its own process, and one of 0.4 directly', async () => {
    install('holdfast', '[ "$HOLDFAST_LAUNCHED" = $$ ] && echo launched', 'node_modules')
    expect(await start()).to.equal('holdfast\nlaunched')
    rmSync(join(root, 'node_modules/holdfast/bin/holdfast-launch'))
    expect(await start()).to.equal('holdfast')
  })

  it('agrees with the code about the time for a stop and the cluster version', () => {
    expect(unit).to.include(`TimeoutStopSec=${rollLimits.stopMs / 1000}\n`)
    expect(readFileSync('bin/holdfast-launch', 'utf8')).to.include(`stop_seconds=${rollLimits.stopMs / 1000}\n`)
    expect(JSON.parse(readFileSync('package.json', 'utf8'))).to.include({ clusterVersion: newestVersion })
  })
})
