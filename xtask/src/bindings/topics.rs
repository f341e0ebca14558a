//! The groups in which the documentation of `RunningDrill` lists the steps.

/// The steps of the registry from `first_step` up to the next topic.
pub(super) struct Topic {
    pub(super) first_step: &'static str,
    title: &'static str,
    example: &'static str,
}

pub(super) const TOPICS: &[Topic] = &[
    Topic {
        first_step: "publish",
        title: "Messages, scripts and applications",
        example: r#"drill.publish("ORDERS", 100).await?;
drill.exec("./nightly-backup.sh").await?;"#,
    },
    Topic {
        first_step: "drop_message",
        title: "Faults between clients and servers",
        example: r#"drill.drop_message(&options::MessageKind::Acknowledgement).await?;"#,
    },
    Topic {
        first_step: "kill",
        title: "Processes",
        example: r#"let node = drill.kill(Node::leader_of("ORDERS")).await?;
drill.start(&node).await?;"#,
    },
    Topic {
        first_step: "wipe",
        title: "Disks and memory",
        example: r#"let node = drill.stop(Node::named("n1")).await?;
drill.corrupt(&node, &options::StorePart::LastBlock, &options::Corruption::Truncate).await?;"#,
    },
    Topic {
        first_step: "partition",
        title: "The network between servers",
        example: r#"drill.partition(Node::named("n1")).await?;
drill.heal().await?;"#,
    },
    Topic {
        first_step: "name_node",
        title: "Members, leaders and versions",
        example: r#"drill.upgrade(Node::named("n1"), "2.15.1").await?;
drill.step_down("ORDERS").await?;"#,
    },
    Topic {
        first_step: "fail_over",
        title: "Failover",
        example: r#"drill.promote("ORDERS_COPY").await?;"#,
    },
    Topic {
        first_step: "update",
        title: "Streams and consumers",
        example: r#"drill.purge("ORDERS").await?;"#,
    },
    Topic {
        first_step: "backup",
        title: "Backups and restores",
        example: r#"let backup = drill.backup("ORDERS").await?;
drill.delete_stream("ORDERS").await?;
drill.restore(&backup).await?;"#,
    },
    Topic {
        first_step: "put_objects",
        title: "Buckets",
        example: r#"drill.put_objects("images", 10, "1MiB").await?;
drill.read_objects("images").await?;"#,
    },
    Topic {
        first_step: "wait_ready",
        title: "Waits and expectations",
        example: r#"drill.wait_replicas("ORDERS").await?;"#,
    },
];

impl Topic {
    pub(super) fn comment(&self) -> String {
        let Self { title, example, .. } = self;
        let text = format!(
            "# {title}\n\nEach step fails like [`Self::step`].\n\n```no_run\n\
             # use lifeboat_drill::*;\n# async fn example(drill: &mut RunningDrill) -> Result {{\n{example}\n# Ok(())\n# }}\n```"
        );
        let lines = text.lines().map(|line| format!("/// {line}"));
        lines
            .flat_map(|line| [line.trim_end(), "\n"].map(str::to_owned))
            .collect()
    }
}
