//! Writes one block through a pipeline of DataNodes, and recovers the pipeline when one of them fails.
//!
//! A packet is kept until all DataNodes have acknowledged it. A recovery drops the failed DataNode, gives the
//! block a new generation stamp, by which the NameNode knows that DataNode's replica to be stale, and sends the
//! kept packets again.

use std::{collections::VecDeque, io, sync::Arc, time::Duration};

use bytes::Bytes;
use hdfs_native::HdfsError;
use tokio::time::Instant;

use super::{
    Result,
    client::Shared,
    data_node::{Connection, Operation, invalid},
};
use crate::proto::hdfs::{
    AbandonBlockRequestProto, AddBlockRequestProto, BlockConstructionStage as Stage, BlockResponseProto,
    DatanodeInfoProto, ExtendedBlockProto, GetAdditionalDatanodeRequestProto, LocatedBlockProto,
    OpTransferBlockProto, OpWriteBlockProto, PacketHeaderProto, PipelineAckProto, Status,
    UpdateBlockForPipelineRequestProto, UpdatePipelineRequestProto,
};

/// The packets that may be unacknowledged: 2 MB.
const WINDOW_PACKETS: usize = 32;
const HEARTBEAT: i64 = -1;
/// Each DataNode waits this much longer than the next one, so that the one before a silent DataNode names it.
const TIMEOUT_PER_NODE: Duration = Duration::from_secs(5);
/// Blocks that are tried without a pause, and before the time limit counts. One silent DataNode can use up
/// all of that limit.
const ATTEMPTS_MIN: usize = 4;
const REPLACEMENT_ATTEMPTS: usize = 4;

/// A file that the NameNode has created for this client.
pub(super) struct OpenFile {
    pub client: Arc<Shared>,
    pub path: String,
    pub id: Option<u64>,
    pub replication: u32,
    pub block_bytes: u64,
}

/// The failure of the DataNode at a position of the pipeline.
pub(super) struct Failure {
    position: usize,
    reason: io::Error,
    since: Instant,
}

pub(super) struct Pipeline<'a> {
    file: &'a OpenFile,
    /// Its length is that of the acknowledged packets.
    block: LocatedBlockProto,
    connection: Connection,
    unacknowledged: VecDeque<(PacketHeaderProto, Bytes)>,
    next_sequence: i64,
    pub sent_bytes: u64,
    failed: Vec<DatanodeInfoProto>,
}

impl<'a> Pipeline<'a> {
    /// Adds a block to the file. Asks for other DataNodes for as long as one of those chosen fails.
    pub async fn open(file: &'a OpenFile, previous: Option<ExtendedBlockProto>) -> Result<Self> {
        let (client, mut failures) = (&*file.client, Vec::<String>::new());
        let mut backoff = client.backoff();
        let mut request = AddBlockRequestProto {
            src: file.path.clone(),
            client_name: client.name.clone(),
            previous,
            exclude_nodes: client.avoided(),
            file_id: file.id,
        };
        loop {
            let block = match client.call::<BlockResponseProto>("addBlock", &request).await {
                Ok(response) => response.block,
                // The message is "could only be written to 0 of the 1 minReplication nodes".
                Err(HdfsError::RPCError(_, message)) if message.contains("minReplication") => {
                    if !backoff.try_wait().await {
                        return Err(no_data_node(failures.last().unwrap_or(&message)));
                    }
                    request.exclude_nodes.clear();
                    continue;
                }
                Err(error) => return Err(error),
            };
            let Failure { position, reason, since } =
                match connect(file, &block, Stage::PipelineSetupCreate, 0, 0).await? {
                    Ok(connection) => {
                        let (unacknowledged, failed) = (VecDeque::new(), Vec::new());
                        let (next_sequence, sent_bytes) = (0, 0);
                        return Ok(Self {
                            file,
                            block,
                            connection,
                            unacknowledged,
                            next_sequence,
                            sent_bytes,
                            failed,
                        });
                    }
                    Err(failure) => failure,
                };
            failures.push(client.avoid(&block.locs[position], since, &reason));
            request.exclude_nodes.push(block.locs[position].clone());
            let (src, holder) = (file.path.clone(), client.name.clone());
            let abandon = AbandonBlockRequestProto { b: block.b, src, holder, file_id: file.id };
            client.call::<()>("abandonBlock", &abandon).await?;
            if failures.len() >= ATTEMPTS_MIN && !backoff.try_wait().await {
                return Err(no_data_node(&failures[failures.len() - 1]));
            }
        }
    }

    /// Sends a packet. Only the last one of a block may end within a chunk, and an empty one ends the block.
    pub async fn send(&mut self, data: Bytes) -> Result<()> {
        let header = PacketHeaderProto {
            offset_in_block: self.sent_bytes.cast_signed(),
            seqno: self.next_sequence,
            last_packet_in_block: data.is_empty(),
            data_len: data.len() as i32,
            sync_block: data.is_empty().then_some(true),
        };
        self.next_sequence += 1;
        self.sent_bytes += data.len() as u64;
        self.unacknowledged.push_back((header, data.clone()));
        let sent = self.transmit(header, &data).await;
        self.recover_if_failed(sent).await?;
        self.drain_to(WINDOW_PACKETS).await
    }

    /// Keeps the DataNodes from closing a pipeline that has nothing to send.
    pub async fn send_heartbeat(&mut self) -> Result<()> {
        let sent = self.transmit(PacketHeaderProto { seqno: HEARTBEAT, ..Default::default() }, &[]).await;
        self.recover_if_failed(sent).await
    }

    /// Ends the block, and returns it with its length.
    pub async fn close(mut self) -> Result<ExtendedBlockProto> {
        self.drain_to(0).await?;
        self.send(Bytes::new()).await?;
        self.drain_to(0).await?;
        Ok(self.block.b)
    }

    async fn drain_to(&mut self, packets: usize) -> Result<()> {
        while self.unacknowledged.len() > packets {
            let received = self.receive_acknowledgement().await;
            self.recover_if_failed(received).await?;
        }
        Ok(())
    }

    /// May be cancelled.
    pub async fn receive_acknowledgement(&mut self) -> Result<(), Failure> {
        let since = Instant::now();
        let failure = |position, reason| Failure { position, reason, since };
        let received: PipelineAckProto = self.connection.receive().await.map_err(|it| failure(0, it))?;
        let mut replies = received.reply.iter().take(self.block.locs.len());
        if let Some(position) = replies.position(|status| *status != i32::from(Status::Success)) {
            return Err(failure(position, io::Error::other("a packet was not acknowledged")));
        }
        match self.unacknowledged.pop_front_if(|(header, _)| header.seqno == received.seqno) {
            Some((_, data)) => self.block.b.num_bytes = Some(self.block.b.num_bytes() + data.len() as u64),
            None if received.seqno == HEARTBEAT => {}
            None => return Err(failure(0, invalid("an acknowledgement is out of order"))),
        }
        Ok(())
    }

    async fn transmit(&mut self, header: PacketHeaderProto, data: &[u8]) -> Result<(), Failure> {
        let (since, checksums) = (Instant::now(), self.file.client.settings.checksum.compute(data));
        let Err(reason) = self.connection.send_packet(header, &checksums, data).await else { return Ok(()) };
        // The first DataNode stops reading when a later one has failed, and says which.
        self.connection.timeout = Duration::from_secs(1);
        loop {
            if let Err(Failure { position, .. }) = self.receive_acknowledgement().await {
                return Err(Failure { position, reason, since });
            }
        }
    }

    pub async fn recover_if_failed(&mut self, mut outcome: Result<(), Failure>) -> Result<()> {
        while let Err(Failure { position, reason, since }) = outcome {
            let node = remove(&mut self.block, position);
            let failure = self.file.client.avoid(&node, since, &reason);
            self.failed.push(node);
            if self.block.locs.is_empty() {
                return Err(HdfsError::DataTransferError(format!(
                    "all DataNodes of a block failed while it was written, the last being {failure}"
                )));
            }
            outcome = self.recover().await?;
        }
        Ok(())
    }

    async fn recover(&mut self) -> Result<Result<(), Failure>> {
        let (file, client) = (self.file, &*self.file.client);
        let is_closing = self.unacknowledged.back().is_some_and(|(header, _)| header.last_packet_in_block);
        if !is_closing && client.settings.replacement.is_required(file.replication, self.block.locs.len()) {
            let added = self.add_data_node().await;
            if client.settings.replacement.nodes_min.is_none_or(|nodes| self.block.locs.len() < nodes) {
                added?;
            }
        }
        let (old_block, client_name) = (self.block.b.clone(), client.name.clone());
        let request = UpdateBlockForPipelineRequestProto { block: old_block.clone(), client_name };
        let BlockResponseProto { block: updated } = client.call("updateBlockForPipeline", &request).await?;
        self.block.block_token = updated.block_token;
        let stage =
            if is_closing { Stage::PipelineCloseRecovery } else { Stage::PipelineSetupStreamingRecovery };
        let stamp = updated.b.generation_stamp;
        match connect(file, &self.block, stage, stamp, self.sent_bytes).await? {
            Ok(connection) => self.connection = connection,
            Err(failure) => return Ok(Err(failure)),
        }
        self.block.b.generation_stamp = stamp;
        let request = UpdatePipelineRequestProto {
            client_name: request.client_name,
            old_block,
            new_block: self.block.b.clone(),
            new_nodes: self.block.locs.iter().map(|node| node.id.clone()).collect(),
            storage_ids: self.block.storage_ids.clone(),
        };
        client.call::<()>("updatePipeline", &request).await?;
        // The DataNodes have closed the block already.
        if is_closing {
            self.unacknowledged.clear();
        }
        for (header, data) in self.unacknowledged.clone() {
            if let Err(failure) = self.transmit(header, &data).await {
                return Ok(Err(failure));
            }
        }
        Ok(Ok(()))
    }

    /// Has a DataNode of the pipeline copy its part of the block to a further one.
    async fn add_data_node(&mut self) -> Result<()> {
        let (file, client) = (self.file, &*self.file.client);
        for attempt in 0..REPLACEMENT_ATTEMPTS {
            let request = GetAdditionalDatanodeRequestProto {
                src: file.path.clone(),
                blk: self.block.b.clone(),
                existings: self.block.locs.clone(),
                excludes: self.failed.clone(),
                num_additional_nodes: 1,
                client_name: client.name.clone(),
                existing_storage_uuids: self.block.storage_ids.clone(),
                file_id: file.id,
            };
            let BlockResponseProto { block } = client.call("getAdditionalDatanode", &request).await?;
            let Some(added) = block.locs.iter().position(|node| !self.block.locs.contains(node)) else {
                break;
            };
            let transfer = OpTransferBlockProto {
                header: client.header(self.block.b.clone(), &block.block_token),
                targets: vec![block.locs[added].clone()],
                target_storage_types: Vec::from_iter(block.storage_types.get(added).copied()),
                target_storage_ids: Vec::from_iter(block.storage_ids.get(added).cloned()),
            };
            let source = &self.block.locs[attempt % self.block.locs.len()];
            if let Ok(mut connection) = client.connect(source, &block.block_token).await? {
                connection.timeout = 5 * client.settings.socket_timeout();
                if connection.request(Operation::Transfer, &transfer).await.and_then(|it| it.check()).is_ok()
                {
                    self.block = LocatedBlockProto { b: self.block.b.clone(), ..block };
                    return Ok(());
                }
            }
            self.failed.extend(transfer.targets);
        }
        Err(HdfsError::DataTransferError(
            "no DataNode can replace one that failed; restart the DataNodes that are down, or set \
             `dfs.client.block.write.replace-datanode-on-failure.best-effort` to write fewer replicas"
                .to_owned(),
        ))
    }
}

/// Sets up the pipeline. The outer error is the NameNode's.
async fn connect(
    file: &OpenFile,
    block: &LocatedBlockProto,
    stage: Stage,
    new_stamp: u64,
    sent_bytes: u64,
) -> Result<Result<Connection, Failure>> {
    let (client, since) = (&*file.client, Instant::now());
    let (first, targets) = block.locs.split_first().ok_or_else(|| no_data_node("the NameNode chose none"))?;
    // The DataNodes reserve space for this length.
    let reserved = ExtendedBlockProto { num_bytes: Some(file.block_bytes), ..block.b.clone() };
    let request = OpWriteBlockProto {
        header: client.header(reserved, &block.block_token),
        targets: targets.to_vec(),
        stage: stage.into(),
        pipeline_size: block.locs.len() as u32,
        min_bytes_rcvd: block.b.num_bytes(),
        max_bytes_rcvd: sent_bytes,
        latest_generation_stamp: new_stamp,
        requested_checksum: client.settings.checksum,
        storage_type: block.storage_types.first().copied(),
        target_storage_types: block.storage_types.iter().skip(1).copied().collect(),
        storage_id: block.storage_ids.first().cloned(),
        target_storage_ids: block.storage_ids.iter().skip(1).cloned().collect(),
    };
    let connected = client.connect(first, &block.block_token).await?;
    let failure = |position, reason| Failure { position, reason, since };
    let set_up = async {
        let mut connection = connected.map_err(|reason| failure(0, reason))?;
        connection.timeout = client.settings.socket_timeout() + TIMEOUT_PER_NODE * block.locs.len() as u32;
        let response = connection.request(Operation::Write, &request).await.map_err(|it| failure(0, it))?;
        let is_named = |DatanodeInfoProto { id, .. }: &DatanodeInfoProto| {
            [&id.ip_addr, &id.host_name]
                .iter()
                .any(|host| format!("{host}:{}", id.xfer_port) == response.first_bad_link())
        };
        response
            .check()
            .map_err(|reason| failure(block.locs.iter().position(is_named).unwrap_or(0), reason))?;
        Ok(connection)
    };
    Ok(set_up.await)
}

fn remove(block: &mut LocatedBlockProto, position: usize) -> DatanodeInfoProto {
    if position < block.storage_ids.len() {
        block.storage_ids.remove(position);
    }
    if position < block.storage_types.len() {
        block.storage_types.remove(position);
    }
    block.locs.remove(position)
}

fn no_data_node(reason: &str) -> HdfsError {
    HdfsError::DataTransferError(format!(
        "no DataNode takes the block ({reason}); check that the DataNodes run and have space, that this host \
         reaches them (`dfs.client.use.datanode.hostname`), and that `dfs.data.transfer.protection` is the \
         cluster's"
    ))
}
