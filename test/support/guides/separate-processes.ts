/** The steps of docs/operating/install.md that start a cluster and give the reader an admin profile. */

import { filled, Guide, printedKey } from './guide.ts'
import { Site } from './site.ts'

const notRun = {
  'npm pack': 'needs a registry; install.test.ts runs it, and the machines get the checkout',
  'npm install -g': 'the same',
  'holdfast meta --config': 'the units run the same commands',
  'docker compose': 'needs Docker; compose.test.ts and compose-secure.test.ts run the files',
}

export function startInstallSite(): Promise<Site> {
  return Site.start(3, (number) => [`/disks/s${number}`])
}

/** Resolves to the rest of the guide, and to the status that the reader has seen. */
export async function installCluster(site: Site): Promise<{ readonly guide: Guide; readonly shown: string }> {
  const guide = new Guide('install', notRun)
  await site.run(guide.next('holdfast cert init'))
  await site.run(guide.next('useradd'))
  await site.run(guide.next('systemctl enable'))
  await site.untilProbe(
    'readyz',
    [1, 2, 3].flatMap((number) => [`10.0.0.${number}:8410`, `10.0.0.${number}:8480`]),
  )
  const admin = printedKey(await site.run(guide.next('user add admin')))
  return { guide, shown: await site.run(filled(guide.next('profile add'), { ' ID': ` ${admin.id}` }), admin.secret) }
}
