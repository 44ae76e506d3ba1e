/** The routes for machines, alerts, archives, replication rules, migrations and their tasks, with the permissions of the matching commands. */

import type { ClusterAction } from '../../model/access/actions.ts'
import { diskActions } from '../../model/disks/changes.ts'
import { json } from '../answers.ts'
import { type Call, calling, type Route } from '../routes/route.ts'
import { addAlertTarget, muteAlert, testAlertTarget } from './alerts.ts'
import {
  addArchive,
  asAdministrator,
  cancelRestore,
  getFiles,
  listPoints,
  listRestores,
  makePoint,
  pauseArchive,
  rehearseArchive,
  removeArchive,
  resumeArchive,
  showRestoreResult,
} from './archives.ts'
import {
  addRule,
  cancelMigration,
  finishMigration,
  fromSource,
  listMigrations,
  listParked,
  pauseRule,
  removeRule,
  resumeRule,
  verifyMigration,
  verifyRule,
} from './copies.ts'
import { directDisk } from './disks.ts'
import { activateMachine, createToken, maintainMachine, removeMachine } from './machines.ts'

function post(path: string, permission: ClusterAction | 'authenticated', call: Call): Route {
  return { method: 'POST', path, permission, answer: calling(call) }
}

function onArchives(method: Route['method'], name: string, call: Call): Route {
  return { ...post(`/api/archives/${name}`, 'holdfast:ManageJobs', asAdministrator(call)), method }
}

export const operationRoutes: readonly Route[] = [
  { method: 'GET', path: '/api/tasks', permission: 'authenticated', answer: ({ caller }) => json(caller.tasks.list()) },
  post('/api/task/remove', 'authenticated', (_store, input, _limits, { tasks }) => tasks.remove(input.integer('task'))),

  {
    method: 'GET',
    path: '/api/machines',
    permission: 'holdfast:Monitor',
    public: true,
    answer: calling(({ admin }, _input, limits) => admin.machines.list(limits)),
  },
  post('/api/machine/maintenance', 'holdfast:Operate', maintainMachine),
  post('/api/machine/activate', 'holdfast:Operate', activateMachine),
  post('/api/machine/remove', 'holdfast:Membership', removeMachine),
  {
    method: 'GET',
    path: '/api/disks',
    permission: 'holdfast:Monitor',
    public: true,
    answer: calling(({ admin }, _input, limits) => admin.disks.list(limits)),
  },
  ...diskActions.map((action) => post(`/api/disk/${action}`, 'holdfast:Operate', directDisk(action))),
  {
    method: 'GET',
    path: '/api/tokens',
    permission: 'holdfast:ReadAccess',
    answer: calling(({ admin }, _input, limits) => admin.tokens.list(limits)),
  },
  post('/api/token/create', 'holdfast:ManageAccess', createToken),
  post('/api/token/revoke', 'holdfast:ManageAccess', ({ admin }, input, limits) =>
    admin.tokens.revoke(input.text('token'), limits),
  ),

  {
    method: 'GET',
    path: '/api/alerts',
    permission: 'holdfast:Monitor',
    answer: calling(({ admin }, _input, limits) => admin.alerts.list(limits)),
  },
  post('/api/alert/add', 'holdfast:ManageJobs', addAlertTarget),
  post('/api/alert/test', 'holdfast:ManageJobs', testAlertTarget),
  post('/api/alert/remove', 'holdfast:ManageJobs', ({ admin }, input, limits) =>
    admin.alerts.remove(input.text('name'), limits),
  ),
  post('/api/alert/resume', 'holdfast:ManageJobs', ({ admin }, _input, limits) => admin.alerts.resume(limits)),
  post('/api/alert/mute', 'holdfast:Operate', muteAlert),

  onArchives('POST', 'add', addArchive),
  onArchives('POST', 'run', makePoint),
  onArchives('POST', 'rehearse', rehearseArchive),
  onArchives('POST', 'pause', pauseArchive),
  onArchives('POST', 'resume', resumeArchive),
  onArchives('POST', 'remove', removeArchive),
  onArchives('GET', 'points', listPoints),
  onArchives('POST', 'get', getFiles),
  onArchives('GET', 'restores', listRestores),
  onArchives('POST', 'result', showRestoreResult),
  onArchives('POST', 'cancel', cancelRestore),

  // These make the console connect to an address. So it checks the right itself, also for a plan, which changes nothing.
  post('/api/rule/add', 'holdfast:ManageJobs', addRule),
  post('/api/rule/verify', 'holdfast:ManageJobs', verifyRule),
  post('/api/rule/remove', 'holdfast:ManageJobs', removeRule),
  post('/api/migration/plan', 'holdfast:ManageJobs', fromSource('plan')),
  post('/api/migration/start', 'holdfast:ManageJobs', fromSource('start')),
  post('/api/migration/verify', 'holdfast:ManageJobs', verifyMigration),
  post('/api/migration/finish', 'holdfast:ManageJobs', finishMigration),

  post('/api/rule/pause', 'holdfast:ManageJobs', pauseRule),
  post('/api/rule/resume', 'holdfast:ManageJobs', resumeRule),
  post('/api/migration/cancel', 'holdfast:ManageJobs', cancelMigration),
  { method: 'GET', path: '/api/parked', permission: 'holdfast:ManageJobs', answer: calling(listParked) },
  {
    method: 'GET',
    path: '/api/migrations',
    permission: 'holdfast:Monitor',
    public: true,
    answer: calling(listMigrations),
  },
]
