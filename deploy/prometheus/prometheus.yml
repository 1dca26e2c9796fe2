# Who is asked. In compose (profile `observability`) by the services' names; all gateways by what their name resolves to.
global:
  scrape_interval: 5s
  evaluation_interval: 5s

rule_files: ["*.rules.yml"]

scrape_configs:
  - job_name: kvstore
    static_configs: [{ targets: ["kvstore_a:9000", "kvstore_b:9000", "kvstore_c:9000"] }]
    # Found by name, so that it is a target only while it runs. Once it is in the ring, NodeSuspected reports its absence.
    dns_sd_configs: [{ names: [kvstore_d], type: A, port: 9000, refresh_interval: 10s }]
  - job_name: kvfront
    dns_sd_configs: [{ names: [kvfront, kvfront_2], type: A, port: 9000, refresh_interval: 10s }]
  - job_name: gateway
    dns_sd_configs: [{ names: [gateway], type: A, port: 8000, refresh_interval: 10s }]
  - job_name: lb
    static_configs: [{ targets: ["lb:8080"] }]
    dns_sd_configs: [{ names: [lb_2], type: A, port: 8080, refresh_interval: 10s }]
  - job_name: dispatcher
    static_configs: [{ targets: ["dispatcher:8100"] }]
  - job_name: distributor
    static_configs: [{ targets: ["distributor:8300"] }]
  - job_name: workflow
    static_configs: [{ targets: ["workflow:8400"] }]
  # Where several fly the fleet (SHARD), each is a target: "drone_2:8200" and so on.
  - job_name: drone
    static_configs: [{ targets: ["drone:8200"] }]
