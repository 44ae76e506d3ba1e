/** An upload, a repair and the archive fill links of 50 Mbit/s between three default servers with a floating address. */

import { randomBytes } from 'node:crypto'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { readClusterFile } from '../../../src/main/local/cluster-file.ts'
import { AddressSite, clientHost, floating, type Server } from '../../support/address/site.ts'
import { addressNeeds } from '../../support/address/unit.ts'
import { cliPath, until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'

const mbit = 50
const objectBytes = 8 << 20
/** Each workload takes at least 13 s. */
const objects = 10
const vaultKey = ['vault', 'the-secret-of-the-vault']

for (const delayMs of [0, 10]) {
  requires(...addressNeeds(), 'tc', 'curl', 'python3', 'minio').describe(
    `a full link with ${delayMs} ms of delay`,
    () => {
      const site = new AddressSite()
      let root = ''
      let holder: Server
      const limit = (rate: number): Promise<unknown> =>
        Promise.all(site.servers.map(({ machine }) => site.network.limit(machine, rate)))

      function upload(prefix: string): Promise<string> {
        const { s3, security } = readClusterFile(site.first.dir)!
        const signed = `--aws-sigv4 aws:amz:us-east-1:s3 -u '${s3!.accessKeyId}:${s3!.secretAccessKey}' -H x-amz-content-sha256:UNSIGNED-PAYLOAD`
        const put = `curl -sSf --cacert ${security!.ca} ${signed} -T ${root}/body https://${floating}:7480/photos/${prefix}{}`
        return site.client.run(`seq ${objects} | xargs -P ${objects} -I{} ${put}`)
      }

      /** Small requests run beside `work`, without retries. `expected` matches the findings that its cause explains. */
      async function expectCalm(work: () => Promise<unknown>, expected = /^$/): Promise<void> {
        const termOf = async (): Promise<number> =>
          Math.max(...(await holder.status()).meta.map(({ term }) => term ?? 0))
        const [term, findings, holders] = [await termOf(), new Set<string>(), new Set<string>()]
        await limit(mbit)
        const { failures, lost } = await site.underLoad(false, async () => {
          let isOver = false
          const watch = async (): Promise<void> => {
            while (!isOver) for (const { code } of (await holder.status()).codes) findings.add(code)
          }
          const watchAddress = async (): Promise<void> => {
            while (!isOver) {
              holders.add((await site.holders()).map(({ machine }) => machine.name).join())
              await new Promise((resolve) => setTimeout(resolve, 300))
            }
          }
          await Promise.all([work().finally(() => (isOver = true)), watch(), watchAddress()])
        })
        await limit(0)
        const unexpected = [...findings].filter((code) => !expected.test(code))
        expect({ failures, lost, unexpected, holders: [...holders], term: await termOf() }).to.eql({
          failures: [],
          lost: [],
          unexpected: [],
          holders: [holder.machine.name],
          term,
        })
      }

      before(async () => {
        await site.start((root = mkdtempSync(join(tmpdir(), 'holdfast-link-'))))
        writeFileSync(`${root}/body`, randomBytes(objectBytes))
        if (delayMs > 0) for (const { machine } of site.servers) await site.network.delay(machine, delayMs / 2)
        site.startUnits()
        await site.first.cli(`address set ${floating}`)
        holder = await site.untilSettled()
        await site.lead(holder)
      })
      after(async () => {
        await site.stop()
        rmSync(root, { recursive: true, force: true })
      })

      it('carries an upload', () => expectCalm(() => upload('a')))

      it('carries the first point of an archive, which then leaves the data disks alone', async () => {
        mkdirSync(`${root}/vault/vault`, { recursive: true })
        const minio = [`MINIO_ROOT_USER=${vaultKey[0]}`, `MINIO_ROOT_PASSWORD=${vaultKey[1]}`, `HOME=${root}`]
        const quiet = ['MINIO_UPDATE=off', 'MINIO_CALLHOME_ENABLE=off', 'MINIO_BROWSER=off', 'MINIO_CI_CD=1']
        site.client.spawn(['env', ...minio, ...quiet, 'minio', 'server', '--quiet', `${root}/vault`])
        const signed = `--aws-sigv4 aws:amz:us-east-1:s3 -u ${vaultKey.join(':')} -H x-amz-content-sha256:UNSIGNED-PAYLOAD`
        await until('MinIO runs', () =>
          site.client.run(`curl -sSf ${signed} -X PUT http://127.0.0.1:9000/points; echo ok`),
        )
        await site.first.cli(`master-key export ${root}/master.key`)
        const key = `AWS_ACCESS_KEY_ID=${vaultKey[0]} AWS_SECRET_ACCESS_KEY=${vaultKey[1]} AWS_EC2_METADATA_DISABLED=true`
        const archive = (words: string): Promise<string> =>
          site.first.machine.run(`${key} '${process.execPath}' '${cliPath}' archive ${words} --dir '${site.first.dir}'`)
        await expectCalm(async () => {
          await archive(`add --to http://${clientHost}:9000/points`)
          await archive('run --wait')
        })
        if (delayMs > 0) return
        const journals = (): Promise<string> =>
          site.first.machine.run(`find ${site.first.dir}-disk -type f -printf '%T@ %p\\n'`)
        const lasts = async (): Promise<boolean> => {
          const before = await journals()
          await new Promise((resolve) => setTimeout(resolve, 8000))
          const isJournal = (line: string): boolean => /journal/.test(line)
          expect(before.split('\n').filter(isJournal)).not.to.eql([])
          expect((await journals()).split('\n').filter(isJournal)).to.eql(before.split('\n').filter(isJournal))
          return true
        }
        await until('the journal stays as it is for three renewals of the lease', lasts, 120_000)
      })

      it('carries a repair', async () => {
        const away = site.servers.findLast((server) => server !== holder)!
        await away.stop()
        await upload('b')
        await site.network.limit(away.machine, mbit)
        const receivedBytes = (): number =>
          Number(/eth0: *(\d+)/.exec(readFileSync(`/proc/${away.machine.pid}/net/dev`, 'utf8'))![1])
        const before = receivedBytes()
        await away.start()
        const isRepaired = async (): Promise<boolean> => {
          const { chunks } = await holder.status()
          return receivedBytes() - before > objects * objectBytes && chunks.full === chunks.total
        }
        await expectCalm(() => until('all chunks have their replicas', isRepaired, 180_000), /DEGRADED|CHUNKS|REPAIR/)
      })
    },
  )
}
