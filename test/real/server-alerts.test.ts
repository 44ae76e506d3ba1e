/** The commands of alerts on one `holdfast server`. test/long/alerts has the failures that cause them. */

import { readdirSync, readFileSync, renameSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { httpReceiver, mailPassword, mailRequirements, startMailServer } from '../support/alerts/receivers.ts'
import { until } from '../support/processes.ts'
import { requires } from '../support/requires.ts'
import { testMachines } from '../support/server/machines.ts'

describe('real processes: the alert targets of a server', () => {
  const machine = testMachines()
  const http = httpReceiver()
  const ok = (args: string) => machine('a').ok(args)

  function file(name: string, content: string): string {
    writeFileSync(machine.path(name), `${content}\n`)
    return machine.path(name)
  }

  async function refused(args: string): Promise<string> {
    const { code, stdout, stderr } = await machine('a').cli(args)
    expect(code, stdout).to.be.above(0)
    expect(stderr).not.to.include('SECRET').and.not.include(mailPassword)
    return stderr
  }

  before(async () => {
    const yaml = file('start.yaml', 'alerts: { pulse: { url: { env: PULSE }, heartbeat: 1s } }')
    await machine('a').start(['--init', '--single', '--apply', yaml], { PULSE: http.url('/SECRET-pulse') })
  })

  it('are missing while the start file has set only a heartbeat', async () => {
    await until('heartbeats arrive', () => http.bodies('/SECRET-pulse').length >= 2)
    expect(await ok('status')).to.include('ALERTS_MISSING')
  })

  it('are saved only after a test has arrived', async () => {
    expect(await refused(`alert add chat --url-file ${file('url', http.url('/missing-SECRET'))}`)).to.include(
      'status 404',
    )
    expect(await refused(`alert add chat --url-file ${http.url('/SECRET')}`)).to.include('takes a file')
    const add = `alert add chat --url-file ${file('url', http.url('/SECRET-chat'))} --format slack`
    await ok(add)
    expect(await refused(add)).to.include('--replace')
    expect(http.bodies('/SECRET-chat').map((body) => Object.keys(JSON.parse(body)))).to.eql([['text']])
    expect(await ok('alert ls'))
      .to.match(/chat +slack +127.0.0.1:\d+ +ok/)
      .and.not.include('SECRET')
    expect(await ok('status')).not.to.include('ALERTS_MISSING')
  })

  requires(...mailRequirements()).it('send a password only over verified TLS, and refuse a wrong one', async () => {
    const server = await startMailServer(machine.path('mail.pem'))
    const { plain, starttls, tls } = server.ports
    const add = (smtp: string) => `alert add mail --replace --mail ops@example.com --smtp ${smtp}`
    const secret = `--secret-file ${file('right', mailPassword)}`
    const ca = `--target-ca ${machine.path('mail.pem')}`
    try {
      expect(await refused(add(`smtp://me@127.0.0.1:${plain} ${secret} ${ca}`))).to.include('does not offer TLS')
      expect(await refused(add(`smtp://me@127.0.0.1:${starttls} ${secret}`))).to.include('not trusted')
      expect(await refused(add(`smtps://me@localhost:${tls} ${secret} ${ca}`))).to.include('not trusted')
      expect(await refused(add(`smtps://me@127.0.0.1:${starttls} ${secret} ${ca}`))).to.include('write smtp://')
      expect(server.logins()).to.equal(0)
      const wrong = `--secret-file ${file('wrong', 'SECRET')}`
      expect(await refused(add(`smtp://me@127.0.0.1:${starttls} ${wrong} ${ca}`))).to.include('refused the login')
      await ok(add(`smtp://me@127.0.0.1:${starttls} ${secret} ${ca}`))
      await machine('a').ok(add(`smtps://me@127.0.0.1:${tls} ${ca}`), `${mailPassword}\r\n`)
      await ok(add(`smtp://127.0.0.1:${starttls}`))
      const tests = () => server.mails().filter(({ subject }) => subject!.includes('test of'))
      await until('three tests have arrived', () => tests().length === 3)
      expect(await refused(add(`smtp://127.0.0.1:${plain} --mail unknown@example.com`))).to.include('refused unknown@')
    } finally {
      await server.stop()
    }
    expect((await machine('a').cli('alert test mail')).code).to.be.above(0)
    await ok('alert rm mail')
  })

  it('follow a file, which is tested and changes nothing the second time', async () => {
    const yaml = file(
      'team.yaml',
      'buckets: { photos: {} }\nalerts:\n  hook: { url: { file: hook }, format: text }\n  pulse: none',
    )
    file('hook', http.url('/missing-SECRET'))
    expect(await ok(`apply ${yaml} --dry-run`))
      .to.include('hook')
      .and.not.include('SECRET')
    expect(await refused(`apply ${yaml}`)).to.match(/team.yaml.*3.*status 404/)
    expect(await ok('ls')).not.to.include('photos')
    file('hook', http.url('/SECRET-hook'))
    await ok(`apply ${yaml}`)
    expect(JSON.parse(await ok(`apply ${yaml} --json`)).changes).to.eql([])
    expect(http.bodies('/SECRET-hook')).to.have.length(1)
    expect(await ok('alert resume'))
      .to.include('hook')
      .and.not.include('pulse')
  })

  it('have mutes of known codes', async () => {
    expect(await refused('alert mute NO_SUCH_CODE')).to.include('not a health code')
    await ok('alert mute disk_failed --for 2h')
    expect(await ok('alert ls')).to.include('DISK_FAILED is muted until')
    await ok('alert unmute DISK_FAILED')
    expect(await ok('alert ls')).not.to.include('muted')
  })

  it('work after the old master key is retired, and have their secrets in one private file', async () => {
    await ok(`master-key rotate ${machine.path('master-2.key')}`)
    await ok('master-key retire')
    await ok('alert test')
    await machine('a').stop()
    const { dir } = machine('a')
    const paths = readdirSync(dir, { recursive: true, encoding: 'utf8' }).map((name) => join(dir, name))
    const holders = paths.filter((path) => statSync(path).isFile() && readFileSync(path).includes('SECRET-'))
    expect(holders).to.eql([join(dir, 'security/alerts.json')])
    expect(statSync(holders[0]!).mode & 0o077).to.equal(0)
    expect(machine('a').running.output()).not.to.include('SECRET-')
  })

  it('hear once of a server that refuses to start', async () => {
    renameSync(join(machine('a').dir, 'meta'), machine.path('meta'))
    for (let i = 0; i < 2; i++) expect((await machine('a').launch([]).ended).code).to.be.above(0)
    const failures = http.bodies('/SECRET-hook').filter((body) => body.includes('SERVER_FAILED on a'))
    expect(failures).to.have.length(1)
    expect(failures[0]).to.include('--restore')
  })
})
