/** Reloading of certificate files. */

import { mkdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { expect } from 'chai'
import { type ReloadingMaterial, watchMaterial } from '../../../src/drivers/tls/reloading-material.ts'
import type { LogFields } from '../../../src/ports/log.ts'
import { type TestAuthority, testAuthority } from '../../support/certificates.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { recordingLog } from '../../support/fakes/recording-log.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { turnsUntil } from '../../support/turns.ts'

describe('reloading certificates', () => {
  const path = temporaryDirectory()
  let authority: TestAuthority
  let clock: ManualClock
  let events: LogFields[]
  let watched: ReloadingMaterial
  let changes: number
  let tick: () => void
  let versions = 0

  /** Replaces all files at once, as Kubernetes does in a mounted secret. */
  function mount(files: object): void {
    const version = `..${++versions}`
    mkdirSync(path(version))
    for (const [name, text] of Object.entries(files)) writeFileSync(path(version, name), String(text))
    symlinkSync(version, path('..next'))
    renameSync(path('..next'), path('..data'))
  }

  const warnings = (): unknown[] => events.filter(({ level }) => level === 'warn').map((event) => event['reason'])

  beforeEach(async () => {
    authority = await testAuthority()
    mount(await authority.issue('storage', 's1'))
    for (const name of ['ca', 'cert', 'key']) symlinkSync(`..data/${name}`, path(name))
    clock = new ManualClock()
    clock.wallOffsetMs = Date.now() + 600_000 - clock.wallMs()
    const recorded = recordingLog()
    events = recorded.events
    changes = 0
    const sources = { ca: path('ca'), cert: path('cert'), key: path('key') }
    const repeat = (_ms: number, handler: () => void): (() => void) => {
      tick = handler
      return () => undefined
    }
    watched = await watchMaterial(
      { clock, ...recorded },
      sources,
      { role: 'storage', node: 's1' },
      () => changes++,
      repeat,
    )
  })
  afterEach(() => watched.stop())

  it('follows each symlink swap, and keeps the same object while nothing changes', async () => {
    for (const round of [1, 2]) {
      const before = watched.current()
      await watched.reload()
      expect(watched.current()).equal(before)
      const next = await authority.issue('storage', 's1')
      mount(next)
      await turnsUntil(() => {
        tick()
        return changes === round
      })
      expect(watched.current().own?.chain).equal(next.cert)
    }
    expect(warnings()).deep.equal([])
  })

  it('keeps the old set while the new one is half written, and warns once for each state', async () => {
    const before = watched.current()
    const next = await authority.issue('storage', 's1')
    for (const step of [
      () => rmSync(path('..data', 'key')),
      () => writeFileSync(path('key'), next.key),
      () => writeFileSync(path('cert'), next.cert.slice(0, 300)),
    ]) {
      step()
      await watched.reload()
      await watched.reload()
      expect(watched.current()).equal(before)
    }
    expect(warnings().join('\n')).match(/^.*does not exist\n.*does not match.*\n.*cut off$/)
    writeFileSync(path('cert'), next.cert)
    await watched.reload()
    expect([changes, watched.current().own?.chain]).deep.equal([1, next.cert])
  })

  it('refuses a certificate of another node or cluster', async () => {
    for (const files of [authority.issue('storage', 's2'), authority.issue('storage', 's1', { cluster: 'other' })]) {
      mount(await files)
      await watched.reload()
    }
    expect(changes).equal(0)
    expect(warnings().join('\n')).match(/is for storage node s2.*\n.*for cluster other, not for test/)
  })

  it('takes a certificate that was not yet valid as soon as it is', async () => {
    mount(await authority.issue('storage', 's1'))
    clock.wallOffsetMs -= 3_600_000
    await watched.reload()
    expect([changes, warnings().length]).deep.equal([0, 1])
    clock.wallOffsetMs += 3_600_000
    await watched.reload()
    expect(changes).equal(1)
  })
})
