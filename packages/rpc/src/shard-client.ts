import { ShardServiceDefinition } from '@meridian/protocol'
import { clientOf } from './channel.ts'
import type { Channel, ClientOf } from './channel.ts'

export type ShardClient = ClientOf<typeof ShardServiceDefinition>

/** The client for the questions that every node answers, whatever it stores. */
export const shardClient = (channel: Channel): ShardClient => clientOf(ShardServiceDefinition, channel)
