/** What keeps a guest of libvirt and its volume together, without libvirt or root. */

import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readFileSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { expect } from 'chai'
import { makeOpenFolder } from '../../../src/main/nbd/devices/kernel.ts'
import { checkNoOldGuest, socketOf } from '../../../src/main/nbd/devices/relay.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const hook = resolve('deploy/libvirt/holdfast')

describe('the hook for libvirt', () => {
  const inDirectory = temporaryDirectory()

  /** Returns the calls that the end of a guest makes. */
  function release(volume: string, exitCode: number): string[] {
    const bin = inDirectory(`bin-${exitCode}`)
    const calls = join(bin, 'calls')
    mkdirSync(bin)
    symlinkSync(resolve('deploy/holdfast-libvirt-hook'), join(bin, 'holdfast-libvirt-hook'))
    for (const [name, code] of Object.entries({ holdfast: exitCode, 'systemd-run': 0 }))
      writeFileSync(join(bin, name), `#!/bin/sh\necho ${name} "$@" >>'${calls}'\nexit ${code}\n`, { mode: 0o755 })
    const input = `  <host transport='unix' socket='${socketOf(volume)}'/>\n`
    execFileSync(hook, ['guest', 'release', 'end'], {
      input,
      env: { PATH: `${bin}:/usr/bin:/bin` },
    })
    return readFileSync(calls, 'utf8').trim().split('\n')
  }

  it('finds a snapshot whose name has a time', () => {
    const name = 'vm1@auto-2030-01-31T12:00:00Z'
    expect(release(name, 0)).to.deep.equal([`holdfast volume detach ${name} --timeout 30s`])
  })

  it('leaves a detach that has timed out to a unit', () => {
    expect(release('vm1', 5)[1]).to.match(/^systemd-run .* holdfast-detach@vm1\.service holdfast volume detach vm1$/)
  })

  it('lets guests start after Holdfast was removed', () => {
    execFileSync(hook, ['guest', 'prepare', 'begin'], { env: { PATH: inDirectory('empty') } })
  })
})

describe('the socket of a volume', () => {
  const inDirectory = temporaryDirectory()

  it('is not made again while the guest of the last one runs (session rule 1)', async () => {
    const volume = `test-${process.pid}`
    const program = inDirectory('qemu-system-x86_64')
    symlinkSync('/bin/sh', program)
    const guest = spawn(program, ['-c', 'echo; read -r line', `{"path":"${socketOf(volume)}"}`])
    try {
      await once(guest.stdout, 'data')
      expect(() => checkNoOldGuest(volume)).to.throw(`(pid ${guest.pid})`)
      checkNoOldGuest(`${volume}0`)
    } finally {
      guest.stdin.end()
      await once(guest, 'exit')
    }
    checkNoOldGuest(volume)
  })

  it('is in a folder that other users can enter', () => {
    const path = inDirectory('attached')
    mkdirSync(path, { mode: 0o700 })
    makeOpenFolder(path)
    expect(statSync(path).mode & 0o777).to.equal(0o755)
  })
})
