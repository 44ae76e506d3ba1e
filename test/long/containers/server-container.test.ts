/** The image without arguments, from deploy/compose-single.yml. It needs a container engine. */

import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { basename, dirname } from 'node:path'
import { expect } from 'chai'
import { type ComposeCommand, findCompose } from '../../support/compose-project.ts'
import { freePort, runCommand, spawnProgram, until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { type RawReply, sendRaw, signedHeaders } from '../../support/s3/requests.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const compose = await findCompose()
requires(typeof compose === 'string' ? { [compose]: false } : {}).describe('long: one container', () => {
  const path = temporaryDirectory()

  const text = readFileSync('deploy/compose-single.yml', 'utf8')
  const key = { accessKeyId: 'admin', secretAccessKey: 'choose-a-long-secret' }
  let port: number

  async function run(...words: string[]): Promise<string> {
    const [program, ...args] = compose as ComposeCommand
    const file = path('compose.yml')
    const project = ['--project-name', basename(dirname(file)).toLowerCase(), '--project-directory', 'deploy']
    const env = { SECRET: key.secretAccessKey }
    const { code, stdout, stderr } = await spawnProgram(program, [...args, ...project, '--file', file, ...words], {
      env,
    }).ended
    expect(code, stdout + stderr).to.equal(0)
    return stdout
  }

  async function s3(method: string, body?: string): Promise<RawReply> {
    const [endpoint, request] = [`http://127.0.0.1:${port}`, { method, path: '/photos/first' }]
    return sendRaw(endpoint, {
      ...request,
      headers: await signedHeaders(endpoint, key, request),
      ...(body && { body }),
    })
  }

  /** Starts the container of this file, and stores one object. */
  async function start(file: string): Promise<void> {
    port = await freePort()
    const onLoopback = file
      .replace("'7480:", `'127.0.0.1:${port}:`)
      .replace("'7490:", `'127.0.0.1:${await freePort()}:`)
    writeFileSync(path('compose.yml'), onLoopback)
    await run('up', '--build', '--detach')
    expect((await until('S3 answers', () => s3('PUT', 'kept'))).status).to.equal(200)
    await until('the server is ready', async () => (await run('logs')).includes('holdfast is ready'))
  }

  it('serves the preset key and bucket, opens no native port, and keeps its data in a new container', async () => {
    expect(text.trimEnd().split('\n').length).to.be.at.most(10)
    try {
      await start(text)
      expect(await run('exec', '-T', 'holdfast', 'holdfast', 'cat', 'photos/first')).to.equal('kept')
      const sockets = await run('exec', '-T', 'holdfast', 'cat', '/proc/net/tcp', '/proc/net/tcp6')
      const open = [...sockets.matchAll(/^ *\d+: 0+:(\w{4}) \S+ 0A /gm)].map(([, hex]) => Number.parseInt(hex!, 16))
      expect(open).to.have.members([7480, 7490, 8480])
      await run('stop')
      const id = (await run('ps', '--all', '--quiet')).trim()
      expect((await runCommand('docker', ['inspect', '--format', '{{.State.ExitCode}}', id])).output).to.equal('0\n')
      expect((await runCommand('docker', ['update', '--memory', '256m', '--memory-swap', '256m', id])).code).to.equal(0)
      await run('start')
      await until('S3 answers', () => s3('GET'))
      const commandLine = await run('exec', '-T', 'holdfast', 'cat', '/proc/1/cmdline')
      expect(commandLine, 'V8 sizes the heap by a small limit').to.match(/^node\0[^-]/)
      await run('up', '--detach', '--force-recreate')
      expect((await until('S3 answers', () => s3('GET'))).text).to.equal('kept')
    } finally {
      await run('down', '--volumes', '--rmi', 'local')
    }
  })

  requires({ root: process.getuid?.() === 0 }).it(
    'archives to a disk that is mounted later, and restores from it',
    async () => {
      const [folder, usb] = [path('backup'), path('backup/usb')]
      const holdfast = (line: string): Promise<string> => run('exec', '-T', 'holdfast', 'holdfast', ...line.split(' '))
      const [, bind] = /add '\/mnt\/backup(:\S+)'/.exec(text)!
      mkdirSync(folder)
      execFileSync('mount', ['--make-shared', '-t', 'tmpfs', '-o', 'uid=1000', 'backup', folder])
      try {
        await start(text.replace("['data:/data']", `['data:/data', '${folder}${bind}']`))
        mkdirSync(usb)
        execFileSync('mount', ['-t', 'tmpfs', '-o', 'uid=1000', 'usb', usb])
        await holdfast('master-key export /backup/master.key')
        await holdfast('archive add --to /backup/usb')
        await holdfast('archive run --wait')
        await holdfast('archive rehearse --wait')
        await run('down', '--volumes')
        const restore = 'server --restore --single --data /data --from /backup/usb --master-key-file /backup/master.key'
        await run('run', '--rm', '-T', 'holdfast', ...restore.split(' '))
        await run('up', '--detach')
        expect((await until('S3 answers', () => s3('GET'))).text).to.equal('kept')
      } finally {
        await run('down', '--volumes', '--rmi', 'local').finally(() => execFileSync('umount', ['--recursive', folder]))
      }
    },
  )
})
