# Part of the box that `make-box` builds. Its disk has no boot loader, so the kernel is a separate file.
Vagrant.configure("2") do |config|
  config.vm.provider "libvirt" do |libvirt|
    libvirt.kernel = File.join(__dir__, "vmlinuz")
    libvirt.initrd = File.join(__dir__, "initrd")
    libvirt.cmd_line = "console=ttyS0 quiet nokaslr mitigations=off random.trust_cpu=on panic=-1"
    libvirt.graphics_type = "none"
    libvirt.video_type = "none"
  end
end
