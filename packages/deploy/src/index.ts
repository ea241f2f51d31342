export { loadDeployedTopology, loadTopology, parseTopology, readConfig } from './topology-file.ts'
export { electionWarnings, firstRegions, regionOf, warnings } from './topology-checks.ts'
export type { Topology, TopologyDatabase, TopologyRegion } from './topology.ts'
export { DEFAULT_LEADER_SETTINGS } from './leader-settings.ts'
export { DEFAULT_TIMING, moratoriumTimingOf } from './timing.ts'
export type { Timing } from './timing.ts'
export {
  bindingDifferences,
  differenceText,
  parseSetting,
  SETTING_NAMES,
  SETTINGS,
  settingDifferences,
  settingsComplaint,
  settingsIn,
  settingText,
} from './shared-settings.ts'
export type { SettingName } from './shared-settings.ts'
export { BACKUP_SECRETS_FOLDER, scheduleTexts } from './backup-places.ts'
export { dialHost, hostPort, splitHostPort } from './host.ts'
export {
  BASE_PORT_MAX,
  BASE_PORT_MIN,
  LAB_PORTS,
  labPortBase,
  PORTS_PER_REGION,
  refuseOverlaps,
  regionPorts,
} from './ports.ts'
export type { PortUse } from './ports.ts'
export { render } from './render.ts'
export { renderDeployment } from './formats/deployment.ts'
export { globalVoterName, natsName, nodeName, regionMemberName, regionPortUses, serverName } from './render/layout.ts'
export { PROXY_PROCESSES_MAX } from './config-fields.ts'
export { certificateName } from './tls-folder.ts'
export { agentName, proxyName } from './render/postgres-places.ts'
export { refusePortMoves } from './port-moves.ts'
export { checkRendered, writeRendered } from './rendered-folder.ts'
export { loadProcessConfig, serversOfRegion } from './process-config.ts'
export type { AgentPlace, NodePlace, ProcessConfig, ProcessPlace, ProxyPlace } from './process-config.ts'
export { fileRefusal } from './file-refusal.ts'
export { makeFolder, PRIVATE_FILE, replaceFile } from './write-file.ts'
export { tlsFolder } from './tls-folder.ts'
export { readFacts } from './certs/certificate-facts.ts'
export { askCalledListeners } from './certs/called-listeners.ts'
export type { CalledListener } from './certs/called-listeners.ts'
export { loadParameterFile, parameterFileText } from './parameter-file.ts'
export { parseYaml } from './yaml-document.ts'
export type { Problem } from './yaml-document.ts'
export { Supervisor } from './supervisor.ts'
export { CONFIG_ERROR_EXIT } from './process-spec.ts'
export type { ExitPolicy, ProcessSpec, ProcessState, ProcessStatus, SupervisorEvent } from './process-spec.ts'
export { etcdHealthy, tcpOpen } from './probes.ts'
export { childrenOf, identityOf, isAlive, signalProcess } from './process-identity.ts'
export type { ProcessIdentity } from './process-identity.ts'
export { leftoverNote, lockWorld, privateFolder } from './world-lock.ts'
export { checkPorts } from './port-check.ts'
export { watchDisk } from './disk-watch.ts'
export { logTail } from './log-file.ts'
export {
  certificateFolders,
  folderPortUses,
  healthAddresses,
  loadRegionFolder,
  regionFolderName,
  tlsProcesses,
} from './region-folder.ts'
export type { EtcdPlace, RegionFolder } from './region-folder.ts'
export { logFolder, regionProcesses } from './region-processes.ts'
export type { RegionBinaries } from './region-processes.ts'
export { etcdMembersIn } from './etcd-members.ts'
export type { RenderedMember } from './etcd-members.ts'
export { regionUp } from './region-up.ts'
export type { RegionProgress, RunningRegion } from './region-up.ts'
export { found } from './machine/finding.ts'
export type { Finding, Verdict } from './machine/finding.ts'
export { certificateFindings } from './machine/certificates.ts'
export { clockFinding } from './machine/clock.ts'
export type { ClockReading } from './machine/clock.ts'
export { fsyncFinding, spaceFinding } from './machine/disk.ts'
export { kernelFindings, readKernel } from './machine/kernel.ts'
export { listenFindings, nameFindings, reachFinding } from './machine/network.ts'
export { loadLatencyTable, loadWan, wanMatrixOf } from './wan/round-trips-file.ts'
export { WanMatrix, loadWanMatrix } from './wan/wan-matrix.ts'
export { fsyncProbe } from './machine/fsync-probe.ts'
export { StartPatience } from './start-patience.ts'
export {
  firstTopology,
  withAddress,
  withDatabase,
  withHost,
  withoutHost,
  withoutRegion,
  withRegion,
  withWitness,
} from './topology-growth.ts'
export { changeComplaints, parseRecorded } from './topology-change.ts'
export { followsRecord, storeTopology } from './stored-topology.ts'
export { plannedMembers, serverAddresses } from './planned-members.ts'
export type { PlannedMember } from './planned-members.ts'
export type { OpenTopologySource } from './follow-record.ts'
export { secretsOf } from './secrets-folder.ts'
export { MACHINE_UNIT_FILE, machineSandbox, machineUnit } from './formats/machine-unit.ts'
export { openLog } from './log-file.ts'
export { lockHolder } from './world-lock.ts'
export { poolSizeComplaints, siteName } from './sites.ts'
export { pairKey } from './wan/wan-matrix.ts'
export { dismissSpare, installedProgram, isSpare, waitForPromotion } from './spare.ts'
export { respawnAfterCrash } from './respawn.ts'
export { singlePoints } from './single-points.ts'
