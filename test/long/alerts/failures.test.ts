/** Three servers with default settings tell a real mail server and an HTTP receiver of each failure, in one message. */

import { mkdirSync, writeFileSync } from 'node:fs'
import { expect } from 'chai'
import { httpReceiver, mailPassword, mailRequirements, startMailServer } from '../../support/alerts/receivers.ts'
import { type LoopFilesystem, loopFilesystems, mountLoopFilesystem } from '../../support/disk/loop-filesystem.ts'
import { until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { testMachines } from '../../support/server/machines.ts'

requires(...mailRequirements(), ...loopFilesystems).describe('real processes: alerts of three servers', () => {
  let disk: LoopFilesystem
  let smtp: Awaited<ReturnType<typeof startMailServer>>
  after(async () => {
    await machine('c').stop()
    await disk?.remove()
    await smtp?.stop()
  })
  const machine = testMachines()
  const http = httpReceiver()
  let expected = 1

  async function expectMessage(title: RegExp, advice: string): Promise<void> {
    const position = expected++
    await until('the message arrives', () => smtp.mails()[position] && http.bodies('/hook')[position], 90_000)
    const mail = smtp.mails()[position]!
    for (const message of [{ title: mail.subject, text: mail.text }, JSON.parse(http.bodies('/hook')[position]!)]) {
      expect(message.title, message.text).to.match(title)
      expect(message.text).to.include('What to do: ').and.include(advice)
    }
    expect([smtp.mails().length, http.bodies('/hook').length]).to.eql([expected, expected])
  }

  before(async () => {
    smtp = await startMailServer(machine.path('mail.pem'))
    mkdirSync(machine('c').disk, { recursive: true })
    disk = mountLoopFilesystem(machine('c').disk)
    const a = machine('a')
    await a.start(['--init'])
    for (const name of ['b', 'c']) await machine(name).start(a.joinFlags())
    await a.untilHealthy(3)
    await a.ok('mb photos')
    await a.withStore((store) => store.put('photos', 'cat', new Uint8Array(100_000)))
    const files = { secret: mailPassword, hook: http.url('/hook'), pulse: http.url('/pulse') }
    for (const [name, content] of Object.entries(files)) writeFileSync(machine.path(name), content)
    const login = `--secret-file ${machine.path('secret')} --target-ca ${machine.path('mail.pem')}`
    await a.ok(`alert add ops --mail ops@example.com --smtp smtp://me@127.0.0.1:${smtp.ports.starttls} ${login}`)
    await a.ok(`alert add hook --url-file ${machine.path('hook')}`)
    await a.ok(`alert add pulse --url-file ${machine.path('pulse')} --heartbeat 10s`)
  })

  it('send none for a planned restart that takes longer than the delay of an alert', async () => {
    await machine('a').stop()
    const beats = http.bodies('/pulse').length
    await until('the heartbeat has gone on', () => http.bodies('/pulse').length >= beats + 6)
    await machine('a').startAsUnit()
    await machine('a').untilHealthy(3)
    expect(http.bodies('/hook').slice(1)).to.eql([])
  })

  it('report a killed server, whose children may stop cleanly', async () => {
    machine('b').running.child.kill('SIGKILL')
    await expectMessage(/MACHINE_DOWN on b$/, 'Start the machine')
    await machine('b').startAsUnit()
    await machine('b').untilHealthy(3)
  })

  it('report a dead disk', async () => {
    disk.shutDown()
    await expectMessage(/DISK_FAILED on c$/, 'holdfast disk replace')
  })

  it('report a dead machine', async () => {
    await machine('c').kill()
    await expectMessage(/MACHINE_DOWN on c, and 1 more$/, 'holdfast machine remove c')
  })

  it('report a lost quorum, while the heartbeat is silent', async () => {
    const beats = http.bodies('/pulse').length
    await machine('b').kill()
    await expectMessage(/NO_QUORUM$/, 'meta b does not answer')
    expect(http.bodies('/pulse')).to.have.length(beats)
  })
})
