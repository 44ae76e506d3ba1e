/** The parts of `holdfast server --systemd` that need no root. test/long/install/systemd-setup.test.ts runs the command. */

import {
  appendFileSync,
  chownSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { withDiskReport } from '../../../src/main/server/systemd/disk-report.ts'
import { giveEmptyDisks, planOwnership, type Wanted } from '../../../src/main/server/systemd/ownership.ts'
import { askSetup, offerSetup } from '../../../src/main/server/systemd/setup-socket.ts'
import { startAsAsked } from '../../../src/main/server/systemd/unit-start.ts'
import type { Start } from '../../../src/main/service/command.ts'
import { fitHelpers, installUnits } from '../../../src/main/server/systemd/units.ts'
import { openSavedState } from '../../../src/main/server/state-files.ts'
import { requires } from '../../support/requires.ts'

describe('setup under systemd', () => {
  const uid = process.getuid?.() ?? 0
  let root: string

  beforeEach(() => {
    root = realpathSync(mkdtempSync(join(tmpdir(), 'holdfast-systemd-')))
  })
  afterEach(() => rmSync(root, { recursive: true, force: true }))

  it('hands a request only to the server of its directory, and only while the command waits', async () => {
    const path = join(root, 'run/socket')
    const request = { dir: root, options: { init: 'on' }, variables: { HOLDFAST_TOKEN: 'secret' } }
    const offer = (): Promise<() => void> => offerSetup({ path, uid }, request, () => undefined)
    const close = await offer()
    try {
      expect(statSync(path).mode & 0o777).to.equal(0o600)
      expect(await offer().catch(String)).to.include('is running')
      expect(await askSetup(tmpdir(), path)).to.equal(undefined)
      expect((await askSetup(root, path))?.request).to.deep.equal(request)
    } finally {
      close()
    }
    expect(await askSetup(root, path)).to.equal(undefined)
  })

  it("lets the command's options win over the unit's, and refuses one of a newer release", () => {
    const ignore = (): void => undefined
    const values = { byName: { init: 'on' }, places: { init: '--init' }, warnings: [] }
    const start: Start = {
      values,
      environment: {},
      stopped: Promise.resolve('SIGTERM'),
      sharesProcess: false,
      ready: ignore,
      warn: ignore,
    }
    const ask = (options: Record<string, string>): Start =>
      startAsAsked(start, { request: { dir: root, options, variables: {} }, report: ignore })
    expect(ask({ join: 'other' }).values.byName).to.deep.equal({ init: 'off', join: 'other' })
    expect(() => ask({ future: 'on' })).to.throw('has no --future')
  })

  it('removes its own units when a package brings them, and keeps an edited one', () => {
    const unit = (name: string): string => join(root, `etc/systemd/system/holdfast-${name}.service`)
    expect([installUnits(root), installUnits(root)]).to.deep.equal([[], []])
    expect(readFileSync(unit('server'), 'utf8')).to.include('ExecStart=')
    expect(statSync(join(root, 'usr/local/bin/holdfast-smart')).mode & 0o777).to.equal(0o755)
    appendFileSync(unit('smart'), '# mine\n')
    mkdirSync(join(root, 'lib/systemd/system'), { recursive: true })
    writeFileSync(join(root, 'lib/systemd/system/holdfast-server.service'), '')
    expect(installUnits(root).join()).to.include('holdfast-smart.service has local changes')
    expect([unit('server'), unit('smart')].map(existsSync)).to.deep.equal([false, true])
  })

  it('keeps the helpers from starting on a witness, until the machine is a server', () => {
    const paths = ['smart', 'address'].map((name) =>
      join(root, `etc/systemd/system/holdfast-${name}.service.d/witness.conf`),
    )
    fitHelpers(root, '/data', true)
    for (const path of paths)
      expect(readFileSync(path, 'utf8')).to.include('ConditionPathExists=/data/security/master.key')
    fitHelpers(root, '/data', false)
    expect(paths.map(existsSync)).to.deep.equal([false, false])
  })

  requires({ root: uid === 0 }).it("gives only root's empty disks to the owner of a restore's directory", async () => {
    const [dir, empty, occupied, others] = [join(root, 'data'), join(root, 'a'), join(root, 'b'), join(root, 'c')]
    for (const path of [dir, join(empty, 'lost+found'), join(occupied, 'mine'), others])
      mkdirSync(path, { recursive: true })
    chownSync(dir, 54_321, 0)
    chownSync(others, 54_322, 0)
    await giveEmptyDisks(dir, [empty, occupied, others, join(root, 'absent')])
    expect([empty, occupied, others].map((path) => statSync(path).uid)).to.deep.equal([54_321, 0, 54_322])
    expect(existsSync(join(root, 'absent'))).to.equal(false)
  })

  it('claims an empty disk only if the command names it and it is no bare mount point', async () => {
    const [dir, known, added] = [join(root, 'data'), join(root, 'known'), join(root, 'added')]
    for (const path of [known, added]) mkdirSync(path)
    const state = await openSavedState(dir)
    await state.update({ disks: { [known]: 's1' } })
    const claimed = async (change: Partial<Wanted>): Promise<string[]> => {
      const wanted = { dir, disks: [known, added], acceptsEmpty: false, namesDisks: true, ...change }
      return (await planOwnership(wanted, state, uid + 1)).map(({ path }) => path)
    }
    expect(await claimed({})).to.deep.equal([added, dir])
    expect(await claimed({ acceptsEmpty: true })).to.deep.equal([known, added, dir])
    expect(await claimed({ namesDisks: false })).to.deep.equal([dir])
    writeFileSync(join(dir, 'notes'), '')
    expect(await claimed({}).catch(String)).to.include('holds "notes"')
  })

  it('reports a started server, and says so if its disks cannot be checked', async () => {
    const { json, text } = await withDiskReport({ json: { machine: 'a' }, text: 'ready' }, root, undefined)
    expect(json).to.deep.equal({ machine: 'a', unopenedDisks: null })
    expect(text).to.match(/^ready\nThe disks were not checked \(.*cluster\.json.*holdfast disk ls/)
  })
})
